// Speaks the streaming format of OpenAI's Chat Completions API. Replace this
// file for another format.

export interface Answer {
  readonly text: string;
  /** Why the model has ended: `stop` if it has finished its answer. */
  readonly end: string;
  /** The tokens of the prompt and the answer, if the model has stated them. */
  readonly tokens: number | undefined;
}

const ANSWER_TOKENS_MAX = 1_000;
/** Limits the Worker's memory if the model ignores the limit above. */
const STREAM_CHARS_MAX = 1_000_000;

export function requestBodyOf(prompt: string): string {
  return JSON.stringify({
    model: "gpt-4o-mini",
    messages: [{ role: "user", content: prompt }],
    max_completion_tokens: ANSWER_TOKENS_MAX,
    stream: true,
    stream_options: { include_usage: true },
  });
}

/** The most that a request can cost, because a token has at least one byte. */
export function tokensMaxOf(body: string): number {
  return new TextEncoder().encode(body).length + ANSWER_TOKENS_MAX;
}

/**
 * Passes each piece of text to `onText`. Throws unless the model confirms the
 * end, because a stream that was cut short can close without an error.
 */
export async function readAnswer(
  stream: ReadableStream,
  onText: (text: string) => void,
): Promise<Answer> {
  let text = "";
  let end: string | undefined;
  let tokens: number | undefined;
  for await (const data of eventsOf(stream)) {
    if (data === "[DONE]") {
      if (end === undefined) break;
      return { text, end, tokens };
    }
    const { choices, usage } = JSON.parse(data);
    const piece = choices?.[0]?.delta?.content ?? "";
    if (piece !== "") onText(piece);
    text += piece;
    end = choices?.[0]?.finish_reason ?? end;
    tokens = usage?.total_tokens ?? tokens;
  }
  throw new Error("the model's stream ended before its answer");
}

/** Yields the data of each server-sent event. A chunk can end within a line. */
async function* eventsOf(stream: ReadableStream): AsyncGenerator<string> {
  let rest = "";
  let chars = 0;
  for await (const chunk of stream.pipeThrough(new TextDecoderStream())) {
    chars += chunk.length;
    if (chars > STREAM_CHARS_MAX)
      throw new Error("the model's stream is too long");
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines)
      if (line.startsWith("data:")) yield line.slice("data:".length).trim();
  }
}

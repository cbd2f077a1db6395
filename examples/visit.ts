// Visits a page, and says who has answered.

export async function visit(url: string, headers: Record<string, string> = {}): Promise<string> {
  const response = await fetch(url, { headers });
  const source = response.headers.get("Cache-Status")?.includes("; hit") ? "cache" : "origin";
  return `${response.status} from the ${source}: ${await response.text()}`;
}

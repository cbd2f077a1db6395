// A dialog in which the user types. Once it holds typed text, only Cancel, a success or an answer to its question
// closes it. If the token is refused meanwhile, it asks for another one in place, so that the text stays within reach.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { holdSession, signedOutBecause } from "../api.ts";
import { Dialog, type DialogProps, Problem } from "./dialog.tsx";
import { useSignIn } from "./token-form.ts";

export function DraftDialog({ title, onClose, children }: DialogProps) {
  const [hasTyped, setTyped] = useState(false);
  const [isAsking, setAsking] = useState(false);
  useLayoutEffect(() => (hasTyped ? holdSession() : undefined), [hasTyped]);
  const onInput = ({ target }: Event) => {
    if (target instanceof Element && !target.matches("select, [type=checkbox], [type=radio]")) setTyped(true);
  };
  return (
    <Dialog title={title} onClose={hasTyped ? () => setAsking(true) : onClose}>
      {signedOutBecause.value !== undefined && <SignInAgain reason={signedOutBecause.value} />}
      <div class="draft" onInput={onInput}>
        {children}
      </div>
      {isAsking && <DiscardQuestion onKeep={() => setAsking(false)} onDiscard={onClose} />}
    </Dialog>
  );
}

/** Takes no focus, because the rest of what the user is typing would go into the field for the token. */
function SignInAgain({ reason }: { readonly reason: string }) {
  const { field, submit, isBusy, problem } = useSignIn();
  return (
    <form class="sign-in-again" onSubmit={submit}>
      <div class="dialog-body">
        <p role="alert">{reason} What you have typed stays here until you close this dialog.</p>
        <label class="field">
          Token
          <input {...field} />
        </label>
        <button type="submit" disabled={isBusy}>
          {isBusy ? "Signing in" : "Sign in"}
        </button>
      </div>
      <Problem text={problem} />
    </form>
  );
}

function DiscardQuestion({ onKeep, onDiscard }: { readonly onKeep: () => void; readonly onDiscard: () => void }) {
  const keep = useRef<HTMLButtonElement>(null);
  const [before] = useState(document.activeElement);
  useLayoutEffect(() => keep.current?.focus(), []);
  const resume = () => {
    onKeep();
    if (before instanceof HTMLElement) before.focus();
  };
  return (
    <footer class="dialog-foot discard">
      <p role="alert">Discard what you have typed?</p>
      <button type="button" class="danger-quiet" onClick={onDiscard}>
        Discard
      </button>
      {/* `autofocus` keeps the focus here if `Dialog` has to open again. */}
      <button ref={keep} type="button" class="primary" autofocus onClick={resume}>
        Keep editing
      </button>
    </footer>
  );
}

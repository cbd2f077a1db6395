// Signs in with a token, after checking it with the cluster. The page keeps the token in memory until it is reloaded.

import { useRef } from "preact/hooks";
import { askWhoIs, me, type WhoAmI } from "./access.ts";
import { signedOutBecause, signIn } from "./api.ts";
import { Problem } from "./parts/dialog.tsx";
import { useAction } from "./parts/hooks.ts";

export function SignIn() {
  const input = useRef<HTMLInputElement>(null);
  const action = useAction();
  const submit = (event: Event) => {
    event.preventDefault();
    const given = input.current?.value.trim() ?? "";
    action.run(async () => {
      me.value = await check(given);
      signIn(given);
    });
  };
  return (
    <main class="sign-in">
      <form class="panel" onSubmit={submit}>
        <h1>
          <svg viewBox="0 0 32 32" aria-hidden="true">
            <circle class="brand-ring" cx="16" cy="16" r="11" />
            <path class="brand-arc-1" d="M16 5a11 11 0 0 1 11 11" />
            <path class="brand-arc-2" d="M5 16A11 11 0 0 1 16 5" />
          </svg>
          Halo console
        </h1>
        {signedOutBecause.value !== undefined && <p class="note">{signedOutBecause.value}</p>}
        <label for="token">Token</label>
        <input
          ref={input}
          id="token"
          type="password"
          autocomplete="off"
          spellcheck={false}
          required
          aria-describedby="token-note"
        />
        <p class="note" id="token-note">
          The token needs the scope observe to look at the cluster, or admin to change it. To work with keys, it also
          needs read, write or purge. It is kept in memory until you reload the page.
        </p>
        <Problem text={action.problem} />
        <button type="submit" class="primary" disabled={action.isBusy}>
          {action.isBusy ? "Signing in" : "Sign in"}
        </button>
      </form>
    </main>
  );
}

async function check(token: string): Promise<WhoAmI> {
  // A header cannot contain other characters. `fetch` would throw a less helpful error for them.
  if (!/^[\x21-\x7e]+$/.test(token))
    throw new Error("The token is not valid: it must have only ASCII characters and no spaces.");
  return await askWhoIs(token);
}

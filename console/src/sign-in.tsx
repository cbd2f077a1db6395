// The page for signing in. The token stays in memory until the page is reloaded.

import { signedOutBecause } from "./api.ts";
import { Problem } from "./parts/dialog.tsx";
import { useSignIn } from "./parts/token-form.ts";

export function SignIn() {
  const { field, submit, isBusy, problem } = useSignIn();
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
        <input {...field} id="token" aria-describedby="token-note" />
        <p class="note" id="token-note">
          The token needs the scope observe to look at the cluster, or admin to change it. To work with keys, it also
          needs read, write or purge. It is kept in memory until you reload the page.
        </p>
        <Problem text={problem} />
        <button type="submit" class="primary" disabled={isBusy}>
          {isBusy ? "Signing in" : "Sign in"}
        </button>
      </form>
    </main>
  );
}

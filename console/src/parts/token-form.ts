// The behaviour of a form that signs in with a token, after checking it with the cluster.

import { useRef } from "preact/hooks";
import { askWhoIs, me, type WhoAmI } from "../access.ts";
import { signIn } from "../api.ts";
import { useAction } from "./hooks.ts";

/** `field` has the attributes of the form's input. */
export function useSignIn() {
  const input = useRef<HTMLInputElement>(null);
  const { isBusy, problem, run } = useAction();
  const submit = (event: Event) => {
    event.preventDefault();
    const given = input.current?.value.trim() ?? "";
    run(async () => {
      me.value = await check(given);
      signIn(given);
    });
  };
  const field = { ref: input, type: "password", autocomplete: "off", spellcheck: false, required: true } as const;
  return { field, submit, isBusy, problem };
}

async function check(token: string): Promise<WhoAmI> {
  // A header cannot contain other characters. `fetch` would throw a less helpful error for them.
  if (!/^[\x21-\x7e]+$/.test(token))
    throw new Error("The token is not valid: it must have only ASCII characters and no spaces.");
  return await askWhoIs(token);
}

// A button that needs a scope. If the token lacks that scope, the button is disabled, with a reason.

import type { ButtonHTMLAttributes } from "preact";
import type { Scope } from "../../../settings/principal.ts";
import { disabledReason } from "../access.ts";

interface ScopedButtonProps extends ButtonHTMLAttributes {
  readonly needs: Scope;
  /** A second scope that is also sufficient. Default: none. */
  readonly orElse?: Scope;
  readonly disabled?: boolean;
}

export function ScopedButton({ needs, orElse = needs, disabled = false, ...button }: ScopedButtonProps) {
  const reason = disabledReason(needs, orElse);
  return (
    <button type="button" {...button} disabled={disabled || reason !== undefined} title={reason ?? button.title} />
  );
}

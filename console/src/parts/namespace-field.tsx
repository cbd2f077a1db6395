// A field for a namespace. If it is empty, it stands for the default namespace. It has no placeholder, because a
// user may type what it shows, and `default` is the name of another namespace.

import { VERBATIM } from "./verbatim.ts";

interface NamespaceFieldProps {
  readonly label: string;
  readonly value: string;
  readonly onChange: (namespace: string) => void;
}

export function NamespaceField({ label, value, onChange }: NamespaceFieldProps) {
  return (
    <label class="field">
      {label}
      <input value={value} {...VERBATIM} onInput={(event) => onChange(event.currentTarget.value)} />
    </label>
  );
}

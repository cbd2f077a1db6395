// The building blocks of all views: a panel with a title, a figure with a name, and a table that scrolls.

import type { ComponentChildren, Ref } from "preact";
import { useId } from "preact/hooks";
import { AT_MOST } from "../../../worker/admin/upper-bound.ts";

interface PanelProps {
  readonly title: string;
  /** Small text beside the title. */
  readonly note?: ComponentChildren;
  readonly actions?: ComponentChildren;
  readonly className?: string;
  /** Gets the heading, which can then take the focus. */
  readonly headingRef?: Ref<HTMLHeadingElement>;
  readonly children: ComponentChildren;
}

export function Panel({ title, note, actions, className = "", headingRef, children }: PanelProps) {
  const id = useId();
  return (
    <section class={`panel ${className}`} aria-labelledby={id}>
      <header class="panel-head">
        <h2 id={id} ref={headingRef ?? null} tabIndex={headingRef ? -1 : undefined}>
          {title}
        </h2>
        {note !== undefined && <span class="note">{note}</span>}
        {actions !== undefined && <div class="actions">{actions}</div>}
      </header>
      {children}
    </section>
  );
}

interface FigureProps {
  readonly name: string;
  readonly value: ComponentChildren;
  readonly unit?: string;
  readonly state?: "ok" | "warn" | "bad";
  readonly note?: string;
}

/** A number with its name. It must be inside a `dl.figures`. */
export function Figure({ name, value, unit, state = "ok", note }: FigureProps) {
  // The words are smaller than the number, so that the figure still fits its tile.
  const isBound = typeof value === "string" && value.startsWith(AT_MOST);
  return (
    <div class={`figure ${state}`}>
      <dt>{name}</dt>
      <dd>
        {isBound && <span class="unit">{AT_MOST}</span>}
        <span class="value">{isBound ? value.slice(AT_MOST.length) : value}</span>
        {unit !== undefined && <span class="unit">{unit}</span>}
        {note !== undefined && <span class="note">{note}</span>}
      </dd>
    </div>
  );
}

interface TableProps {
  /** The table's subject, for screen readers. It may equal the panel's title, because the table adds a suffix. */
  readonly label: string;
  readonly className?: string;
  readonly head: readonly ComponentChildren[];
  /** The indexes of the columns that are aligned right. */
  readonly numeric?: readonly number[];
  readonly children: ComponentChildren;
}

export function Table({ label, className = "", head, numeric = [], children }: TableProps) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be reachable by the keyboard
    <section class="scroll" aria-label={`${label}, as a table`} tabIndex={0}>
      <table class={className}>
        <thead>
          <tr>
            {head.map((cell, at) => (
              <th key={at} scope="col" class={numeric.includes(at) ? "number" : undefined}>
                {cell}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </section>
  );
}

export function Empty({ children }: { readonly children: ComponentChildren }) {
  return <p class="empty">{children}</p>;
}

// Reads the list of the key explorer, and keeps it current. After a change, it reads as many pages as it had before, so
// that the user keeps their place. A newer read always replaces an older one.

import { useLayoutEffect, useState } from "preact/hooks";
import { isTransient, messageOf } from "../api.ts";
import { useRetry } from "./hooks.ts";
import { countKeys, type Item, keysRevision, scan } from "./keyspace.ts";

interface Search {
  readonly namespace: string;
  readonly prefix: string;
}

/** A search, and how many of its pages to show. */
interface Query extends Search {
  readonly pages: number;
}

export interface Found extends Query {
  readonly items: readonly Item[];
  readonly cursor: string | undefined;
  /**
   * The number of keys with the prefix. It is undefined if the namespace's counter gives the number, which saves a
   * scan.
   */
  readonly total: number | undefined;
  /** The value of `keysRevision` when the first page was read. */
  readonly revision: object;
}

interface Asked extends Query {
  /** The pages that are shown already. They are read again if a change has outdated them. */
  readonly from?: Found;
}

export interface KeyList {
  /** The latest search, also if it has failed or is under way. */
  readonly searched: Search | undefined;
  readonly found: Found | undefined;
  /** Whether a read that the user has asked for is under way. */
  readonly isBusy: boolean;
  readonly problem: string | undefined;
  search(search: Search): void;
  more(): void;
  /** Tells the list the current version of a key, or undefined if it is gone. The list is read again if it disagrees. */
  compare(key: string, version: number | undefined): void;
}

export function useKeyList(): KeyList {
  const [asked, setAsked] = useState<Asked | undefined>(undefined);
  const [found, setFound] = useState<Found | undefined>(undefined);
  const [ended, setEnded] = useState<{ readonly asked: Asked; readonly error?: unknown } | undefined>(undefined);
  const revision = keysRevision.value;
  useLayoutEffect(() => {
    if (asked === undefined) return;
    const replaced = new AbortController();
    read(asked, revision, replaced.signal).then(
      (result) => {
        if (replaced.signal.aborted) return;
        setFound(result);
        setEnded({ asked });
      },
      (error: unknown) => {
        if (replaced.signal.aborted) return;
        // A list from before a change may show keys that are gone.
        setFound((last) => (last?.revision === revision ? last : undefined));
        setEnded({ asked, error });
      },
    );
    return () => replaced.abort();
  }, [asked, revision]);
  const isBusy = asked !== ended?.asked;
  const error = isBusy ? undefined : ended?.error;
  useRetry(isTransient(error) ? ended : undefined, (failed) => setAsked({ ...failed.asked }));
  return {
    searched: asked,
    found,
    isBusy,
    problem: error === undefined ? undefined : messageOf(error),
    search: ({ namespace, prefix }) => setAsked({ namespace, prefix, pages: 1 }),
    more: () => found && setAsked({ ...queryOf(found), pages: found.pages + 1, from: found }),
    compare(key, version) {
      if (isBusy || found?.revision !== revision) return;
      const listed = found.items.find((item) => item.key === key);
      if (listed !== undefined && listed.version !== version) setAsked(queryOf(found));
    },
  };
}

function queryOf({ namespace, prefix, pages }: Query): Query {
  return { namespace, prefix, pages };
}

async function read(asked: Asked, revision: object, replaced: AbortSignal): Promise<Found> {
  const { namespace, prefix, from } = asked;
  let found = from?.revision === revision ? from : await readFirstPage(asked, revision);
  while (found.pages < asked.pages && found.cursor !== undefined && !replaced.aborted) {
    const { items, cursor } = await scan(namespace, prefix, found.cursor);
    found = { ...found, pages: found.pages + 1, items: [...found.items, ...items], cursor };
  }
  return found;
}

async function readFirstPage({ namespace, prefix }: Search, revision: object): Promise<Found> {
  const { items, cursor } = await scan(namespace, prefix);
  const total = cursor === undefined ? items.length : prefix === "" ? undefined : await countKeys(namespace, prefix);
  return { namespace, prefix, pages: 1, items, cursor, total, revision };
}

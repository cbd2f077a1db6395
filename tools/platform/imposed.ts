// Pure. What a local cluster and the model in its workerd (workerd/entry.ts) agree on.

import type { Region } from "../../routing/regions/region.ts";
import type { Profile } from "../../verification/platform-figures.ts";

/** The variable that holds an `Imposed` as JSON. */
export const IMPOSED_VARIABLE = "IMPOSED_PLATFORM";

export interface Imposed {
  readonly profile: Profile;
  /** The region in which requests arrive. */
  readonly edgeRegion: Region;
}

/** The page that tells an object its data centre. The model answers it without using the network. */
export const TRACE_URL = "https://cloudflare.com/cdn-cgi/trace";

/** A POST of a `Fault` to this path, with the root token, injects it. Cloudflare never passes such a path to a Worker. */
export const FAULT_PATH = "/cdn-cgi/fault";

/** A GET of this path, with the root token, returns a `ModelledObject` for each object that a stub was made for. */
export const OBJECTS_PATH = "/cdn-cgi/objects";

export type StartKind = keyof Pick<Profile, "create" | "wake" | "coldStart">;

export interface ModelledObject {
  readonly name: string;
  readonly jurisdiction?: string | undefined;
  /** The location hint of its first stub. */
  readonly hint?: string | undefined;
  readonly dataCentre: string;
  /** How many of its instances have started in each way since workerd started. */
  readonly starts: Readonly<Record<StartKind, number>>;
}

export type Fault =
  /** Confirms no write of the object with this name for `forMs`. Default: the profile's `storageStallMs`. */
  | { readonly kind: "stall"; readonly object: string; readonly forMs?: number }
  /** Resets every object, as a deployment does. */
  | { readonly kind: "deploy" };

// The refusal of an object whose incarnation a recovery has superseded. Platform-free.

import { ExpectedError } from "../../common/expected-error.ts";

/** The call has had no effect. */
export class SupersededError extends ExpectedError {
  constructor(successor: number) {
    super(
      `a recovery has replaced this replica by incarnation ${successor}: deploy the latest HALO_INCARNATION and HALO_HOME ` +
        "again (see docs/operate/runbooks/lost-region.md#after-a-rollback)",
    );
  }
}

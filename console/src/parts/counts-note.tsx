// Says why the replicas' counters can be higher than the number of keys that a client can read.

export function CountsNote() {
  return (
    <p class="note">
      Counts and sizes include expired, purged and moved keys until their space is reclaimed. So they are too high
      during a resize, and for a while after a purge.
    </p>
  );
}

// Pure. Every metric of Halo, with its meaning and labels. Only these are exported, and docs/reference/metrics.md lists
// them. Labels must have few values, such as an operation, a level, a role or a shard, and never a key, a namespace or
// a token.

type MetricKind = "counter" | "gauge" | "histogram";

export interface Metric {
  readonly kind: MetricKind;
  readonly help: string;
  readonly labels: readonly string[];
}

const REPLICA = ["shard", "replica"] as const;

function counter<const Labels extends readonly string[]>(labels: Labels, help: string) {
  return { kind: "counter", labels, help } as const;
}

function gauge<const Labels extends readonly string[]>(labels: Labels, help: string) {
  return { kind: "gauge", labels, help } as const;
}

function histogram<const Labels extends readonly string[]>(labels: Labels, help: string) {
  return { kind: "histogram", labels, help } as const;
}

/** All metrics by name. Names of counters end in `_total`. Times are in seconds, sizes in bytes. */
export const METRICS = {
  halo_edge_requests_total: counter(["operation", "status"], "Requests served"),
  halo_edge_request_duration_seconds: histogram(["operation", "level", "role", "class"], "Request latency"),
  halo_edge_reads_total: counter(["result"], "Single-key reads by status, so a marker of the HTTP cache is a hit"),
  halo_edge_near_cache_hits_total: counter(["tier"], "Local hits: isolate or data-centre"),
  halo_edge_calls_total: counter(["kind"], "Replica calls: first, hedge, retry, redirect or quorum"),
  halo_edge_quorum_reads_total: counter(["result"], "Quorum reads: proven or fallback"),
  halo_edge_calls_failed_total: counter(["kind"], "Failed or shed replica calls"),
  halo_edge_shed_total: counter([], "Requests shed at the edge"),
  halo_edge_breaker_state: gauge(REPLICA, "Circuit breaker: 0 closed, 1 half-open, 2 open"),
  halo_edge_topology_epoch: gauge([], "Topology epoch"),
  halo_edge_uptime_seconds: gauge([], "Time since the first request"),
  halo_edge_slow_requests_total: counter([], "Requests slower than HALO_SLOW_MS"),
  halo_edge_series_dropped_total: counter([], "Samples dropped by the cardinality limit"),

  halo_replica_up: gauge([...REPLICA, "region"], "1 if the replica responded"),
  halo_replica_faulty: gauge(REPLICA, "1 if the replica refuses writes or has lost entries"),
  halo_replica_plan_quota_exceeded: gauge(REPLICA, "1 if a daily quota stops the replica, even if it did not respond"),
  halo_replica_role: gauge([...REPLICA, "role"], "1 for the current role"),
  halo_replica_term: gauge(REPLICA, "Raft term"),
  halo_replica_last_index: gauge(REPLICA, "Last log index"),
  halo_replica_commit_index: gauge(REPLICA, "Commit index"),
  halo_replica_applied_index: gauge(REPLICA, "Last applied index"),
  halo_replica_checkpoint_index: gauge(REPLICA, "Last checkpointed index"),
  halo_replica_lag_entries: gauge(REPLICA, "Committed entries not yet applied"),
  halo_replica_lease_remaining_seconds: gauge(REPLICA, "Remaining leader lease"),
  halo_replica_quiesced: gauge(REPLICA, "1 if quiescent"),
  halo_replica_topology_epoch: gauge(REPLICA, "Topology epoch"),
  halo_replica_keys: gauge(REPLICA, "Stored keys"),
  halo_replica_store_bytes: gauge(REPLICA, "Size counted towards quotas"),
  halo_replica_kept_bytes: gauge(REPLICA, "Budget needed by data that cannot be evicted"),
  halo_replica_budget_bytes: gauge(REPLICA, "Deployed storage budget"),
  halo_replica_kept_quota_ratio: gauge(REPLICA, "Largest share of a namespace's quota that cannot be evicted"),
  halo_replica_kept_volume_ratio: gauge(REPLICA, "Share of a container's volume that cannot be evicted; 0 if ample"),
  halo_replica_database_bytes: gauge(REPLICA, "Billed database size"),
  halo_replica_account_storage_ratio: gauge([], "Share of the free plan's storage that replicas and standbys fill"),
  halo_replica_log_bytes: gauge(REPLICA, "Log size"),
  halo_replica_dirty_keys: gauge(REPLICA, "Keys awaiting a checkpoint"),
  halo_replica_intents: gauge(REPLICA, "Prepared transactions"),
  halo_replica_commit_records: gauge(REPLICA, "Committed transactions awaiting participants"),
  halo_replica_hot_keys: gauge(REPLICA, "Hot keys"),
  halo_replica_hottest_key_per_second: gauge(REPLICA, "Request rate of the hottest key"),
  halo_replica_moves_pending: gauge(REPLICA, "Pending slot moves"),
  halo_replica_move_pause_max_seconds: gauge(REPLICA, "Longest write pause in a move"),
  halo_replica_uptime_seconds: gauge(REPLICA, "Time since the object started"),

  halo_replica_requests_total: counter(REPLICA, "Billed calls received"),
  halo_replica_client_requests_total: counter(REPLICA, "Client calls received"),
  halo_replica_reads_total: counter(
    [...REPLICA, "result"],
    "Hits and misses, including those that edges have reported",
  ),
  halo_replica_near_cache_hits_total: counter([...REPLICA, "tier"], "Local hits that edges have reported"),
  halo_replica_relayed_reads_total: counter(REPLICA, "Keys that were read or filled through relays"),
  halo_replica_mutations_total: counter(REPLICA, "Mutations applied"),
  halo_replica_batches_total: counter(REPLICA, "Batches proposed"),
  halo_replica_batch_size: histogram(REPLICA, "Mutations per batch"),
  halo_replica_commit_duration_seconds: histogram(REPLICA, "Latency from propose to apply"),
  halo_replica_elections_total: counter(REPLICA, "Elections won"),
  halo_replica_lease_renewals_total: counter(REPLICA, "Leader lease renewals"),
  halo_replica_checkpoints_total: counter(REPLICA, "Checkpoints written"),
  halo_replica_snapshots_sent_total: counter(REPLICA, "Snapshot transfers started"),
  halo_replica_snapshot_parts_sent_total: counter(REPLICA, "Snapshot chunks sent"),
  halo_replica_snapshots_installed_total: counter(REPLICA, "Snapshots installed"),
  halo_replica_rows_reclaimed_total: counter(REPLICA, "Expired and purged entries removed"),
  halo_replica_rows_evicted_total: counter(REPLICA, "Entries evicted"),
  halo_replica_purges_total: counter(REPLICA, "Purges applied"),
  halo_replica_shed_total: counter(REPLICA, "Requests shed"),
  halo_replica_writes_refused_total: counter(REPLICA, "Write attempts refused for lack of space, quota or namespaces"),
  halo_replica_slow_requests_total: counter(REPLICA, "Requests slower than HALO_SLOW_MS"),
  halo_replica_slots_moved_out_total: counter(REPLICA, "Slots sent"),
  halo_replica_slots_moved_in_total: counter(REPLICA, "Slots received"),
  halo_replica_moves_aborted_total: counter(REPLICA, "Slot moves restarted or abandoned"),
  halo_replica_rpcs_sent_total: counter(REPLICA, "Calls to peers"),
  halo_replica_rows_written_total: counter(REPLICA, "Billed rows written"),
  halo_replica_rows_read_total: counter(REPLICA, "Billed rows read"),
  halo_replica_active_seconds_total: counter(REPLICA, "Billed duration"),
} as const satisfies Record<string, Metric>;

export type MetricName = keyof typeof METRICS;

type LabelOf<Name extends MetricName> = (typeof METRICS)[Name]["labels"][number];

export type LabelsOf<Name extends MetricName> = Readonly<Record<LabelOf<Name>, string>>;

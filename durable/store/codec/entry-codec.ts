// Pure. Encodes the extras of entries, and marks.

import type { EntryExtras, MetadataRecord, PurgeKind } from "../entry.ts";
import type { SlotState } from "../mutation.ts";
import { isSlotBitmap } from "../slots/slots.ts";
import { RECORD_FIELDS } from "../transactions/record-fields.ts";
import { optional } from "./fields.ts";
import {
  asArray,
  asBytesCopy,
  asCount,
  asOptionalCount,
  asOptionalString,
  asString,
  decodeFrame,
  encodeFrame,
  MalformedBytesError,
  refuseNewerFields,
  trimmed,
  unknownKind,
  type Wire,
} from "./framing.ts";
import { PARTS, TAGS } from "./header.ts";

/** First byte of encoded extras and marks. */
const ENTRY_CODEC_VERSION = 1;

export function encodeExtras(extras: EntryExtras): Uint8Array {
  return encodeFrame(ENTRY_CODEC_VERSION, extrasToWire(extras));
}

export function extrasToWire(extras: EntryExtras): Wire {
  const { staleMs, staleWhileRevalidateMs, staleIfErrorMs, slidingMs } = extras;
  const { metadata, tags, sourceVersion, parts, purgedMs, purgeRevision } = extras;
  return trimmed([
    staleMs,
    staleWhileRevalidateMs,
    staleIfErrorMs,
    slidingMs,
    metadata,
    tags,
    sourceVersion,
    parts && PARTS.toWire(parts),
    purgedMs,
    purgeRevision,
  ]);
}

export function extrasFromWire(row: Wire): EntryExtras {
  refuseNewerFields("extras", row, 10);
  return {
    staleMs: asOptionalCount("staleMs", row[0]),
    staleWhileRevalidateMs: asOptionalCount("staleWhileRevalidateMs", row[1]),
    staleIfErrorMs: asOptionalCount("staleIfErrorMs", row[2]),
    slidingMs: asOptionalCount("slidingMs", row[3]),
    metadata: asOptionalString("metadata", row[4]),
    tags: optional(TAGS).fromWire("tags", row[5] ?? undefined),
    sourceVersion: asOptionalCount("sourceVersion", row[6]),
    parts: optional(PARTS).fromWire("parts", row[7] ?? undefined),
    purgedMs: asOptionalCount("purgedMs", row[8]),
    purgeRevision: asOptionalCount("purgeRevision", row[9]),
  };
}

/** All kinds of marks. The index of a kind is its number in stored bytes, so only append to this list. */
const RECORD_KINDS: readonly MetadataRecord["kind"][] = [
  "tag",
  "prefix",
  "namespace",
  "bootstrap",
  "slot",
  "past",
  "intent",
  "record",
  "aborts",
];

export function recordKindNumber(kind: MetadataRecord["kind"]): number {
  return RECORD_KINDS.indexOf(kind);
}

export function encodeMetadataRecord(metadataRecord: MetadataRecord): Uint8Array {
  return encodeFrame(ENTRY_CODEC_VERSION, metadataToWire(metadataRecord));
}

/** Decodes a mark. Throws UnknownCodecVersionError or MalformedBytesError. */
export function decodeMetadataRecord(bytes: Uint8Array): MetadataRecord {
  return metadataFromWire(decodeFrame("metadataRecord", ENTRY_CODEC_VERSION, bytes));
}

export function metadataToWire(metadataRecord: MetadataRecord): Wire {
  const start = [recordKindNumber(metadataRecord.kind), metadataRecord.name];
  switch (metadataRecord.kind) {
    case "intent":
      return [...start, RECORD_FIELDS.intent.toWire(metadataRecord)];
    case "record":
      return [...start, RECORD_FIELDS.record.toWire(metadataRecord)];
    case "aborts":
      return [...start, RECORD_FIELDS.aborts.toWire(metadataRecord)];
    case "bootstrap":
      return [...start, metadataRecord.slots];
    case "past":
      return [...start, metadataRecord.shard, metadataRecord.index, metadataRecord.move];
    case "slot": {
      const { slot, state, since, move, attempt, peer, base, chunks, rows, digest, revision } = metadataRecord;
      const fields = [since, move, attempt, peer, base, chunks, rows, digest, revision];
      return [...start, slot, slotStateToWire(state), ...fields];
    }
    default:
      return trimmed([
        ...start,
        metadataRecord.hardRevision,
        metadataRecord.softRevision,
        metadataRecord.softMs,
        metadataRecord.owner,
      ]);
  }
}

export function metadataFromWire(wire: unknown): MetadataRecord {
  const row = asArray("metadataRecord", wire);
  const kind = typeof row[0] === "number" ? RECORD_KINDS[row[0]] : undefined;
  if (kind === undefined) throw unknownKind("metadataRecord", row[0]);
  const name = asString("name", row[1]);
  switch (kind) {
    case "intent":
    case "record":
    case "aborts":
      refuseNewerFields("metadataRecord", row, 3);
      return RECORD_FIELDS[kind].fromWire(kind, row[2]);
    case "slot":
      return slotFromWire(name, row);
    case "bootstrap":
      refuseNewerFields("metadataRecord", row, 3);
      return { kind, name, slots: asSlotBitmap(row[2]) };
    case "past": {
      refuseNewerFields("metadataRecord", row, 5);
      const [shard, index, move] = [asCount("shard", row[2]), asCount("index", row[3]), asCount("move", row[4])];
      return { kind, name, shard, index, move };
    }
    default:
      return purgeFromWire(kind, name, row);
  }
}

/** All states of slots. The index of a state is its number in stored bytes, so only append to this list. */
const SLOT_STATES: readonly SlotState[] = ["owned", "copying", "frozen", "moved", "importing", "sealed", "dropped"];

export function slotStateToWire(state: SlotState): number {
  return SLOT_STATES.indexOf(state);
}

export function slotStateFromWire(wire: unknown): SlotState {
  const state = typeof wire === "number" ? SLOT_STATES[wire] : undefined;
  if (state === undefined) throw unknownKind("state", wire);
  return state;
}

export function asSlotBitmap(wire: unknown): Uint8Array {
  const slots = asBytesCopy("slots", wire);
  if (isSlotBitmap(slots)) return slots;
  throw new MalformedBytesError("slots: expected a bitmap of all slots");
}

function slotFromWire(name: string, row: Wire): MetadataRecord {
  refuseNewerFields("metadataRecord", row, 13);
  return {
    kind: "slot",
    name,
    slot: asCount("slot", row[2]),
    state: slotStateFromWire(row[3]),
    since: asCount("since", row[4]),
    move: asCount("move", row[5]),
    attempt: asCount("attempt", row[6]),
    peer: asCount("peer", row[7]),
    base: asCount("base", row[8]),
    chunks: asCount("chunks", row[9]),
    rows: asCount("rows", row[10]),
    digest: asCount("digest", row[11]),
    revision: asCount("revision", row[12]),
  };
}

function purgeFromWire(kind: PurgeKind, name: string, row: Wire): MetadataRecord {
  refuseNewerFields("metadataRecord", row, 6);
  return {
    kind,
    name,
    hardRevision: asCount("hardRevision", row[2]),
    softRevision: asCount("softRevision", row[3]),
    softMs: asCount("softMs", row[4]),
    owner: asOptionalString("owner", row[5]),
  };
}

/**
 * The ring as a value of the gossiped key-value store, under one key. A heartbeat changes only a head, so in the broadcast queue
 * it replaces the previous heartbeat and never tokens that are still unsent.
 */
import { ProtocolError } from "../gossip/codec/protocol-error.ts";
import type { ValueType } from "../gossip/kv/value-type.ts";
import { decodeRing, encodeRing, splitRing } from "./codec.ts";
import { EMPTY_RING, merge, type RingDescriptor, withoutOldTombstones } from "./descriptor.ts";
import { isMember } from "./instance.ts";

export const RING_VALUE: ValueType<RingDescriptor> = {
  id: "ring",
  empty: EMPTY_RING,
  isEmpty: (ring) => ring.size === 0,
  merge,
  encode: encodeRing,
  split: splitRing,
  decode,
  subjects,
  withoutOldTombstones,
  tombstoneCount: (ring) => [...ring.values()].filter((instance) => !isMember(instance)).length,
};

/** Throws a ProtocolError that says where the bytes are wrong. */
function decode(bytes: Uint8Array): RingDescriptor {
  const decoded = decodeRing(bytes);
  if ("ring" in decoded) return decoded.ring;
  const { message, offsetBytes } = decoded.malformed;
  throw new ProtocolError("malformed", `invalid ring at byte ${offsetBytes}: ${message}`);
}

/** An instance whose tokens are unknown here contributes only its head. */
function subjects(change: RingDescriptor): string[] {
  return [...change.values()].flatMap(({ id, tokensUpdatedAtMs }) =>
    tokensUpdatedAtMs === 0 ? [`${id}/head`] : [`${id}/head`, `${id}/tokens`],
  );
}

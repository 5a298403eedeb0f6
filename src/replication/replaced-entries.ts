/**
 * Ingesters on empty disks may found a ring before they meet a member that has kept the old one. The merge overwrites the old
 * entries, and with them what those disks held and whether they were flushed. So whoever sees that happen gossips what the entry said, under
 * keys beside the ring's (docs/formats/ring.md).
 */
import { maxOf } from "../base/arrays.ts";
import type { KvStore } from "../gossip/kv/kv-store.ts";
import type { Watch } from "../gossip/kv/watchers.ts";
import { type RingDescriptor, ringOf, tombstone, withoutTokens } from "../ring/descriptor.ts";
import { type Instance, isMember } from "../ring/instance.ts";
import { RING_VALUE } from "../ring/ring-value.ts";
import { historyKey, historyNote, lacksHistoryOf, withHistory } from "./history.ts";
import { stateOf, withState } from "./state.ts";

const RENEW_MS = 60_000;

function replacedKey(ringKey: string): string {
  return `${ringKey}-replaced`;
}

export function publishReplacedEntries(store: KvStore, ringKey: string): Watch {
  let last = store.get(ringKey, RING_VALUE);
  return store.watchKey(ringKey, RING_VALUE, (ring) => {
    const before = last;
    last = ring;
    noteReplaced(store, ringKey, before);
  });
}

/** Publishes the entries of `before` that the ring has overwritten. */
export function noteReplaced(store: KvStore, ringKey: string, before: RingDescriptor): void {
  const notes: Instance[] = [];
  const history: Instance[] = [];
  const ring = store.get(ringKey, RING_VALUE);
  const nowMs = maxOf(ring.values().map(({ heartbeatMs }) => heartbeatMs));
  // A tombstone or a dead ingester cannot publish its history, so that note must not expire.
  withHistory(ring, store.get(historyKey(ringKey), RING_VALUE), (note) => {
    if (nowMs - note.heartbeatMs > RENEW_MS) history.push({ ...note, heartbeatMs: nowMs });
  });
  for (const entry of ring.values()) {
    const old = before.get(entry.id);
    if (old === undefined || old === entry) continue;
    if (isUnawareOf(entry, old)) notes.push(noteOf(old, entry));
    if (lacksHistoryOf(entry, old)) history.push(historyNote(old, nowMs));
  }
  if (history.length > 0) store.update(historyKey(ringKey), RING_VALUE, () => ringOf(history));
  if (notes.length > 0) store.update(replacedKey(ringKey), RING_VALUE, () => ringOf(notes));
}

/** A new epoch that knew of the old one would state a loss. */
function isUnawareOf(entry: Instance, old: Instance): boolean {
  const hadData = isMember(old) ? old.hasData : old.lostDataAtMs > 0;
  return hadData && entry.lostDataAtMs === 0 && entry.registeredAtMs > old.registeredAtMs;
}

/** A tombstone, so that it expires. If members disagree about the flush, the one that knows of none wins. */
function noteOf(old: Instance, { registeredAtMs }: Instance): Instance {
  const { flushedGoneBeforeMs } = stateOf(old);
  return {
    ...withoutTokens(tombstone(old, registeredAtMs)),
    heartbeatMs: registeredAtMs + (flushedGoneBeforeMs === undefined ? 1 : 0),
    metadata: withState({}, { flushedGoneBeforeMs }),
  };
}

/** Calls with the note of the entry that `first`, the first entry of a process, has overwritten. */
export type WatchReplaced = (
  first: Pick<Instance, "id" | "registeredAtMs">,
  listener: (note: Instance) => void,
) => Watch;

export function replacedEntryWatcher(store: KvStore, ringKey: string): WatchReplaced {
  const key = replacedKey(ringKey);
  return (first, listener) => {
    const notify = (): void => {
      const note = store.get(key, RING_VALUE).get(first.id);
      // An older one is about an earlier replacement.
      if (note === undefined || note.heartbeatMs < first.registeredAtMs) return;
      listener(note);
    };
    notify();
    return store.watchKey(key, RING_VALUE, notify);
  };
}

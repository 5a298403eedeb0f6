/** Gathers the evidence of whose disk this is: our own, that of an instance with another name, or a clone of a running one's. */
import type { Clock } from "../base/clock.ts";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Instance } from "../ring/instance.ts";
import type { RingWatch } from "../ring/ring-watch.ts";
import type { Arrival } from "./identity.ts";
import { stateOf } from "./state.ts";
import { hasEnded, isStopped, predecessorOf, renamed } from "./succession.ts";
import { isOlderThan, type PersistedTokens, readTokenFile, writeTokenFile } from "./token-file.ts";
import { isWalShort } from "./wal-end.ts";
import { quorumOf } from "./write-quorums.ts";

/** After so many heartbeat periods without one, the earlier name of this disk counts as dead. */
const MISSED_HEARTBEATS_MAX = 3;
/** Each exchange holds the cluster's state in memory. */
const EXCHANGES_MAX = 3;
const EXCHANGE_WAIT_MS = 5_000;

export interface ArrivalOptions {
  readonly id: string;
  readonly heartbeatPeriodMs: number;
  /** Undefined for rings whose members come and go. */
  readonly tokensFile: string | undefined;
  /** Of an ingester in a cluster: `memberlist.join_members`. Without it, the instance needs no admission. */
  readonly seeds?: readonly string[] | undefined;
  /** Of an ingester. */
  readonly walDirectory?: string | undefined;
  readonly tsdbDirectory?: string | undefined;
}

export interface ArrivalDependencies {
  readonly watch: RingWatch;
  readonly files: FileSystem;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Exchanges the ring with that instance; false if it is unreachable. */
  readonly exchangeWith: (id: string) => Promise<boolean>;
  /** When the present process of that instance started, by its clock; 0: unknown. */
  readonly startedAtMs: (id: string) => number;
  /** Of the WAL's directory (sys/volume-id.ts); undefined: unknown. */
  readonly volumeId: () => Promise<string | undefined>;
}

/** Throws a CorruptionError if the tokens file is corrupt. */
export async function arrive(
  address: string,
  options: ArrivalOptions,
  deps: ArrivalDependencies,
): Promise<Arrival> {
  const { files, watch, logger } = deps;
  const { id, tokensFile, seeds } = options;
  if (tokensFile === undefined) return { address };
  const persisted = await readTokenFile(files, tokensFile);
  if (!watch.holdsData) return { address, persisted };
  const oldName = (): Instance | undefined =>
    persisted && predecessorOf(watch.wholeDescriptor, id, persisted);
  const lastEntry = (): Instance | undefined => oldName() ?? watch.wholeDescriptor.get(id);
  const last = lastEntry();
  const isSameVolume =
    persisted?.volumeId !== undefined && persisted.volumeId === (await deps.volumeId());
  const hasWal = !(persisted && (await isWalShort(files, options, persisted)));
  const hasAllWrites = (entry: Instance | undefined): entry is Instance =>
    entry !== undefined && hasWal && (isStopped(entry) || isSameVolume);
  const isIntact =
    seeds !== undefined &&
    hasAllWrites(last) &&
    (await confirmRing(last, isSameVolume, deps)) &&
    // The exchange may have brought a later entry.
    hasAllWrites(lastEntry());
  const arrival = { address, persisted, quorum: quorumOf(watch.view), seeds, isIntact, hasWal };
  const found = oldName();
  if (persisted === undefined || found === undefined) return arrival;
  const fields = { ring: watch.name, instance: id, other: found.id, file: tokensFile };
  const isEntered = watch.wholeDescriptor.get(id)?.registeredAtMs === persisted.registeredAtMs;
  if (!hasEnded(found, address) && (await isCloneOf(found, persisted, options, deps))) {
    if (isEntered) return arrival;
    logger.warn(fields, "the data directory is a copy of another instance's: joining as a new one");
    return { ...arrival, isClone: true };
  }
  logger.info(
    fields,
    "the data directory was registered under another instance ID: replacing that entry",
  );
  const predecessor = watch.wholeDescriptor.get(found.id) ?? found;
  if (isEntered) return { ...arrival, predecessor };
  const next = renamed(persisted, predecessor);
  // Before the ring learns of it, or a restart would take the file for that of another disk.
  await writeTokenFile(files, tokensFile, next);
  return { ...arrival, persisted: next, predecessor };
}

/** `sharedMs`: that of `sharedUntilMs`. */
export function warnOfDisk(
  { predecessor, persisted, isClone }: Arrival,
  sharedMs: number,
  { id, tokensFile }: ArrivalOptions,
  { watch, logger }: ArrivalDependencies,
): void {
  const earlier = predecessor ?? watch.wholeDescriptor.get(id);
  if (earlier && isClone !== true && isOlderThan(persisted, earlier)) {
    logger.warn(
      { ring: watch.name, instance: earlier.id, file: tokensFile },
      "the data directory is older than its entry in the ring, as after a restore: counting it as a lost disk",
    );
  }
  if (sharedMs > Math.max(0, watch.retainedSinceMs)) {
    logger.warn(
      { file: tokensFile },
      "this single process has the data directory of a cluster member, so queries lack the samples of its peers: set -memberlist.join, or delete the file if they have all been flushed",
    );
  }
}

/**
 * Whether our ring has the latest entry of this disk, and so would show that it is an older snapshot. It does after an
 * exchange with all peers that could share a sample with it. One witness is enough only on the same volume, because it
 * cannot tell a dead peer from one that ran with this disk across a partition. On another volume some peer must have been
 * running: one that is starting too knows only what it had written to its disk.
 */
async function confirmRing(
  own: Instance,
  isSameVolume: boolean,
  { watch, clock, exchangeWith, startedAtMs }: ArrivalDependencies,
): Promise<boolean> {
  const { members, spansZones } = watch.view;
  // A peer that is starting too still shows the entry of the process before it.
  const isRunning = ({ id }: Instance): boolean => {
    const peer = watch.wholeDescriptor.get(id);
    return peer !== undefined && hasKeptUp(peer) && peer.heartbeatMs >= startedAtMs(id);
  };
  const peers = members
    .map(({ instance }) => instance)
    .filter(({ id, hasData }) => hasData && id !== own.id)
    .sort((left, right) => Number(hasKeptUp(right)) - Number(hasKeptUp(left)));
  const unreached = new Set(peers.filter(({ zone }) => !spansZones || zone !== own.zone));
  if (unreached.size === 0) return true;
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const timer = clock.after(EXCHANGE_WAIT_MS, () => resolve(false));
  const reached: Instance[] = [];
  let isOver = false;
  void mapConcurrently(peers, EXCHANGES_MAX, async (peer) => {
    if (isOver || !(await exchangeWith(peer.id))) return;
    unreached.delete(peer);
    reached.push(peer);
    // Earlier releases tell neither their start nor whether they are verified.
    const isWitnessed = isSameVolume && isRunning(peer) && startedAtMs(peer.id) > 0;
    const isConfirmed = unreached.size === 0 && (isSameVolume || reached.some(isRunning));
    if (isConfirmed || isWitnessed) resolve(true);
  }).then(() => resolve(false));
  const isCurrent = await promise;
  isOver = true;
  timer.cancel();
  return isCurrent;
}

/** A verified peer took its ring from a witness at its own start, so their knowledge has no break. */
function hasKeptUp(peer: Instance): boolean {
  const { unverifiedMs, stalledMs } = stateOf(peer);
  return peer.state === "ACTIVE" && unverifiedMs === undefined && stalledMs === undefined;
}

/** An instance that still sends heartbeats, or has come further than this disk, has another disk. */
async function isCloneOf(
  found: Instance,
  persisted: PersistedTokens,
  { heartbeatPeriodMs }: ArrivalOptions,
  { watch, clock, logger }: ArrivalDependencies,
): Promise<boolean> {
  const latest = (): Instance => watch.wholeDescriptor.get(found.id) ?? found;
  const sleep = (): Promise<void> =>
    new Promise((resolve) => void clock.after(heartbeatPeriodMs, resolve));
  const beatsAgain = async (): Promise<boolean> => {
    const { heartbeatMs } = latest();
    for (let period = 1; period < MISSED_HEARTBEATS_MAX; period++) {
      await sleep();
      if (latest().heartbeatMs !== heartbeatMs && latest().state !== "LEFT") return true;
    }
    return false;
  };
  logger.info(
    { ring: watch.name, other: found.id },
    "waiting for a heartbeat of the instance that had this data directory",
  );
  await sleep();
  // A dead instance's last heartbeat may arrive late, after a partition for example, so it takes two.
  if ((await beatsAgain()) && (await beatsAgain())) return true;
  return latest().state !== "LEFT" && isOlderThan(persisted, latest());
}

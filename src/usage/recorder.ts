/** Records which metrics this process reads, and merges that into the bucket (docs/internals/formats/metric-usage.md). */

import { type Clock, every, type Timer } from "../base/clock.ts";
import { within } from "../base/deadline.ts";
import type { Logger } from "../base/logger.ts";
import { mapConcurrently } from "../base/map-concurrently.ts";
import type { Random } from "../base/random.ts";
import { Serial } from "../base/serial.ts";
import { readBucketTimeMs } from "../blocks/bucket-time.ts";
import type { DeletedTenants } from "../blocks/deleted-tenants.ts";
import { USAGE_ROSTER_FILE, usageFile } from "../blocks/layout.ts";
import type { Bucket } from "../objstore/bucket.ts";
import { isFederated, tenantsOf } from "../query/tenants.ts";
import type { Read } from "./reads.ts";
import { REPEAT_MS, type RecentUse, RecentUses } from "./recent-uses.ts";
import { PERIOD_MS, ROSTER_SCHEMA, SHORT_PERIOD_MS, viewOf, withHeartbeat } from "./roster.ts";
import { readStored, updateStored } from "./stored-json.ts";
import {
  addUse,
  decodeRecord,
  encodeRecord,
  RECORD_SCHEMA,
  type Source,
  type Use,
} from "./tenant-record.ts";

const SAVE_PERIOD_MS = 10_000;
/** After a start, a gap or a change of members, the roster is read once a minute for so long. */
const WATCH_MS = 5 * 60_000;
/** In between, the bucket's time is extrapolated, unless the wall clock has moved by `DRIFT_MS` against the monotonic one. */
const CLOCK_PERIOD_MS = 30 * 60_000;
const DRIFT_MS = 60_000;
/** A start or a stop does not wait longer for the bucket. */
const WAIT_MS = 2_000;
/** A new member has this long to enter the roster. */
const REGISTER_MS = 45_000;
const CONCURRENCY = 16;
/** Between the bucket's clock and the monotonic one, from one reading to the next. */
const JUMP_MS = 10 * 60_000;

export interface UsageRecorderDependencies {
  readonly bucket: Bucket;
  readonly deletedTenants: Pick<
    DeletedTenants,
    "deletedAtMs" | "isErasing" | "isHidden" | "isCurrent"
  >;
  /** The name of this process among the members. */
  readonly name: () => string;
  /** The other live members that serve queries or rules. */
  readonly peers: () => readonly string[];
  /** The data directory remembers reads from before the process could enter the roster, where its end would show. */
  readonly unregistered?:
    | { readonly value: true | undefined; set(value: true | undefined): unknown }
    | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly memoryBytes?: number;
}

/** What the cluster knows of one tenant. Times are on the bucket's clock. */
export interface KnownUses {
  readonly uses: ReadonlyMap<string, Use>;
  readonly nowMs: number;
  readonly startedMs: number;
  /** The latest time at which uses may have been lost. */
  readonly gap: { readonly untilMs: number; readonly reason: string } | undefined;
  /** Other members may not have saved later uses yet. */
  readonly untilMs: number;
  /** Why uses may be missing right now. */
  readonly doubts: readonly string[];
}

export class UsageRecorder {
  readonly #deps: UsageRecorderDependencies;
  readonly #run: string;
  readonly #recent: RecentUses;
  readonly #rounds = new Serial();
  readonly #stopped = new AbortController();
  readonly #beforeSave: (() => Promise<void>)[] = [];
  /** Peers that have yet to be looked up in the roster, and when each was seen. */
  readonly #seen = new Map<string, number>();
  /** The bucket's clock minus the monotonic one. The wall clock of this machine dates nothing. */
  #offsetMs = Number.NaN;
  /** The wall clock minus the monotonic one, at the last reading of the bucket's. */
  #wallOffsetMs = 0;
  #peers: string | undefined;
  /** These are monotonic. */
  #savedMs: number;
  #clockReadMs = -Infinity;
  #rosterReadMs = -Infinity;
  #heartbeatMs = -Infinity;
  #watchUntilMs = -Infinity;
  #loss: string | undefined;
  #isFailing = false;
  /** False while the bucket hangs in the first round. */
  #hasResponded = false;
  #timer: Timer | undefined;

  constructor(deps: UsageRecorderDependencies) {
    this.#deps = deps;
    this.#recent = new RecentUses((tenant) => this.#deletedAtMs(tenant), deps.memoryBytes);
    this.#run = `${deps.random.uint32().toString(16)}-${deps.random.uint32().toString(16)}`;
    this.#savedMs = deps.clock.monotonicMs();
  }

  /** `tenant` may be federated. */
  record(tenant: string, reads: readonly Read[], source: Source): void {
    if (reads.length === 0) return;
    const { clock, unregistered } = this.#deps;
    if (this.#heartbeatMs === -Infinity && !unregistered?.value) unregistered?.set(true);
    const atMs = clock.monotonicMs();
    const add = (one: string, by: Source): void => {
      if (!this.#recent.add(one, reads, by, atMs)) this.#loss = "too many tenants were queried";
    };
    if (isFederated(tenant)) for (const one of tenantsOf(tenant)) add(one, "federated");
    else add(tenant, source);
  }

  /** `collect` runs before each periodic save, and may record. */
  beforeSave(collect: () => Promise<void>): void {
    this.#beforeSave.push(collect);
  }

  /** Registers before the process serves queries, so that a crash is noticed. */
  async start(): Promise<void> {
    const { clock, deletedTenants, unregistered } = this.#deps;
    if (unregistered?.value) this.#loss = "an earlier run could not reach the bucket";
    const first = this.#round(false).then(() => {
      this.#hasResponded = true;
    });
    // The start has already waited for a bucket that cannot be listed.
    if (deletedTenants.isCurrent) await within(this.#deps.clock, WAIT_MS, first);
    this.#timer = every(clock, SAVE_PERIOD_MS, () => this.#round(false));
  }

  /** After the last query. If the bucket is slow, the others take this for a crash. */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    if (this.#hasResponded) await within(this.#deps.clock, WAIT_MS, this.#round(true));
    this.#stopped.abort();
  }

  /** Rejects if the bucket does. */
  async known(tenant: string, signal: AbortSignal): Promise<KnownUses> {
    const { bucket, clock, peers } = this.#deps;
    // The roster first: it vouches only for what was saved before it.
    const roster = await readStored(bucket, USAGE_ROSTER_FILE, ROSTER_SCHEMA, signal);
    const stored = await readStored(bucket, usageFile(tenant), RECORD_SCHEMA, signal);
    const nowMs = this.#timeOf(clock.monotonicMs());
    const record = decodeRecord(stored, this.#deletedAtMs(tenant), nowMs);
    const isHidden = await this.#deps.deletedTenants.isHidden(tenant);
    const uses: KnownUses["uses"] = isHidden ? new Map() : record.uses;
    if (roster.kind !== "valid" || this.#heartbeatMs === -Infinity) {
      const wallMs = clock.nowMs();
      const doubts = ["recording has not started: the bucket cannot be written"];
      const times = { nowMs: wallMs, startedMs: wallMs, untilMs: wallMs };
      return { uses, ...times, gap: undefined, doubts };
    }
    const own = this.#recent.of(tenant);
    for (const [key, use] of own?.uses ?? []) addUse(record, key, this.#onBucketClock(use));
    const lostMs = Math.max(record.lostUntilMs, own?.lost ? this.#timeOf(own.lost.atMs) : 0);
    const { started_ms: startedMs, gap } = roster.value;
    const { untilMs, doubts } = viewOf(roster.value, this.#run, peers(), nowMs);
    const reason = "the tenant's record was full, corrupt, deleted or not yet created";
    return {
      uses,
      nowMs,
      startedMs,
      gap:
        lostMs >= startedMs && lostMs > (gap?.until_ms ?? 0)
          ? { untilMs: lostMs, reason }
          : gap && { untilMs: gap.until_ms, reason: gap.reason },
      untilMs,
      doubts: this.#loss === undefined ? doubts : [...doubts, this.#loss],
    };
  }

  /** Never rejects: what could not be saved stays for the next round. */
  #round(isLast: boolean): Promise<void> {
    const { clock, logger, peers } = this.#deps;
    return this.#rounds.run(async () => {
      const beganMs = clock.monotonicMs();
      const failures: unknown[] = [];
      const note = (error: unknown): void => void failures.push(error);
      for (const name of peers()) this.#seen.set(name, this.#seen.get(name) ?? beganMs);
      const names = JSON.stringify(peers().toSorted());
      if (names !== this.#peers) this.#watchUntilMs = beganMs + WATCH_MS;
      this.#peers = names;
      try {
        await this.#readClockIfDue();
        if (!isLast) for (const collect of this.#beforeSave) await collect().catch(note);
        await mapConcurrently(this.#recent.tenants, CONCURRENCY, (tenant) =>
          this.#save(tenant).catch(note),
        );
        if (failures.length === 0) this.#savedMs = beganMs;
        const isBehind = failures.length > 0;
        if (isBehind || this.#loss !== undefined) this.#watchUntilMs = beganMs + WATCH_MS;
        const isDue =
          isLast ||
          beganMs - this.#heartbeatMs >= PERIOD_MS ||
          (this.#rosterReadMs < this.#watchUntilMs &&
            beganMs - this.#rosterReadMs >= SHORT_PERIOD_MS);
        if (isDue) await this.#heartbeat(isLast, isBehind);
      } catch (error) {
        note(error);
      }
      if (failures.length > 0 && !this.#isFailing && !this.#stopped.signal.aborted) {
        logger.warn({ err: failures[0] }, "cannot save metric usage to the bucket; retrying");
      }
      this.#isFailing = failures.length > 0;
    });
  }

  async #readClockIfDue(): Promise<void> {
    const { bucket, clock } = this.#deps;
    const wallOffsetMs = clock.nowMs() - clock.monotonicMs();
    // The monotonic clock stops while the machine sleeps, and a directory's clock is the wall clock.
    const hasDrifted = Math.abs(wallOffsetMs - this.#wallOffsetMs) > DRIFT_MS;
    if (!hasDrifted && clock.monotonicMs() - this.#clockReadMs < CLOCK_PERIOD_MS) return;
    const offsetMs = (await readBucketTimeMs(bucket, this.#stopped.signal)) - clock.monotonicMs();
    if (Math.abs(offsetMs - this.#offsetMs) > JUMP_MS) this.#loss = "the bucket's clock jumped";
    this.#offsetMs = offsetMs;
    this.#wallOffsetMs = wallOffsetMs;
    this.#clockReadMs = clock.monotonicMs();
    if (hasDrifted) this.#watchUntilMs = this.#clockReadMs + WATCH_MS;
  }

  /** Reads the roster, and writes it if a heartbeat is due or there is something to report. */
  async #heartbeat(isLast: boolean, isBehind: boolean): Promise<void> {
    const { bucket, clock, name, peers } = this.#deps;
    const loss = this.#loss;
    const stopped = isLast && !isBehind;
    const entry = { name: name(), run: this.#run, saved_ms: this.#timeOf(this.#savedMs), stopped };
    const expected = [...this.#seen]
      .filter(([, seenMs]) => clock.monotonicMs() - seenMs >= REGISTER_MS)
      .map(([peer]) => peer);
    const { signal } = this.#stopped;
    const isWritten = await updateStored(
      bucket,
      USAGE_ROSTER_FILE,
      ROSTER_SCHEMA,
      signal,
      (stored) => {
        const atMs = clock.monotonicMs();
        const nowMs = this.#timeOf(atMs);
        const own = { ...entry, period_ms: isBehind && !stopped ? SHORT_PERIOD_MS : PERIOD_MS };
        const next = withHeartbeat(stored, { own, nowMs, peers: peers(), expected, loss });
        const old = stored.kind === "valid" ? stored.value : undefined;
        const hasGap = JSON.stringify(next.gap) !== JSON.stringify(old?.gap);
        if (isBehind || hasGap) this.#watchUntilMs = atMs + WATCH_MS;
        const last = old?.members.find(({ run }) => run === own.run);
        const isCurrent =
          last?.period_ms === PERIOD_MS &&
          Math.abs(nowMs - last.saved_ms) < PERIOD_MS &&
          atMs - this.#heartbeatMs < PERIOD_MS;
        return isCurrent && !isLast && !isBehind && !hasGap ? undefined : next;
      },
    );
    if (this.#loss === loss) this.#loss = undefined;
    this.#rosterReadMs = clock.monotonicMs();
    if (isWritten) this.#heartbeatMs = this.#rosterReadMs;
    if (this.#deps.unregistered?.value) this.#deps.unregistered.set(undefined);
    for (const peer of expected) this.#seen.delete(peer);
  }

  async #save(tenant: string): Promise<void> {
    const { bucket, clock, deletedTenants } = this.#deps;
    this.#recent.prune(tenant, clock.monotonicMs());
    const own = this.#recent.of(tenant);
    if (own === undefined) return;
    const { lost, deletedAtMs } = own;
    const unsaved = [...own.uses.entries().filter(([, { state }]) => state !== "saved")].map(
      ([key, recent]) => ({ key, recent, seenMs: recent.atMs, use: this.#onBucketClock(recent) }),
    );
    if (unsaved.length === 0 && lost === undefined) return;
    if (await deletedTenants.isErasing(tenant)) return this.#recent.forget(tenant);
    const lostMs = lost === undefined ? 0 : this.#timeOf(lost.atMs);
    const { signal } = this.#stopped;
    const isWritten = await updateStored(
      bucket,
      usageFile(tenant),
      RECORD_SCHEMA,
      signal,
      (old) => {
        const record = decodeRecord(old, deletedAtMs, this.#timeOf(clock.monotonicMs()));
        const hasAll = unsaved.every(
          ({ key, recent, use }) =>
            use.atMs - (record.uses.get(key)?.atMs ?? -Infinity) < REPEAT_MS ||
            (recent.state === "written" && use.atMs <= record.lostUntilMs),
        );
        if (hasAll && lostMs <= record.lostUntilMs) return undefined;
        for (const { key, use } of unsaved) addUse(record, key, use);
        record.lostUntilMs = Math.max(record.lostUntilMs, lostMs);
        return encodeRecord(record, deletedAtMs);
      },
    );
    const state = isWritten ? "written" : "saved";
    for (const { recent, seenMs } of unsaved) if (recent.atMs === seenMs) recent.state = state;
    if (lost !== undefined) lost.state = state;
  }

  #onBucketClock({ atMs, source }: RecentUse): Use {
    return { atMs: this.#timeOf(atMs), source };
  }

  #timeOf(monotonicMs: number): number {
    return Math.round(monotonicMs + this.#offsetMs);
  }

  #deletedAtMs(tenant: string): number {
    return this.#deps.deletedTenants.deletedAtMs(tenant) ?? 0;
  }
}

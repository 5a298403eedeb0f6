/**
 * A derived `instance` changes when a Collector adds or omits a part of it, and between releases. So when a distributor first sees a
 * process, it looks for its series under other names, ends them, and withholds second zeros (docs/internals/decisions/0033-otlp-identity.md).
 */
import { maxOf, minOf } from "../../base/arrays.ts";
import { OpError } from "../../base/errors.ts";
import { mapConcurrently } from "../../base/map-concurrently.ts";
import { shortDigest } from "../../base/short-digest.ts";
import { sparseLru } from "../../base/sparse-lru.ts";
import { type Labels, labelValue, METRIC_NAME } from "../../model/labels.ts";
import type { LimitsSource } from "../../model/limits.ts";
import type { Matcher } from "../../model/matchers.ts";
import { isOverLimit } from "../../storage/select-limits.ts";
import type { Appender } from "../../write/appender.ts";
import { HandOver } from "./hand-over.ts";
import type { List } from "./listing.ts";
import { PROCESSES_MAX, processKey } from "./new-counters.ts";
import { type Attributes, attributesOf, type OtherName, OtherNames } from "./other-names.ts";
import {
  historyOf,
  isShown,
  type Predecessor,
  type Process,
  predecessorOf,
  RECENT_MS,
  type Stream,
} from "./same-process.ts";
import type { ListedSeries } from "./series.ts";
import { anyOf, type Select, StoredPoints } from "./stored-points.ts";
import {
  type Destination,
  type StoredSamplesDependencies,
  storedLabelsOf,
} from "./stored-samples.ts";
import type { Omission, ResourceExport } from "./translate.ts";

export interface RenamesDependencies extends Pick<StoredSamplesDependencies, "distributor"> {
  readonly limits: LimitsSource;
  readonly select: Select;
  readonly appender: Appender;
  /** Calls `noteEnded` in the other distributors. It does not fail if one cannot be reached. */
  readonly tellEnded: (tenant: string, names: string[]) => Promise<void>;
}

export interface Renamed {
  /** They are the numbers of the points whose totals may be stored already. */
  readonly continued: number[];
  readonly warnings: Omission[];
  /** They are the digests of the names whose series were ended. */
  readonly ended: string[];
}

/** Its `streams` are only a few that stand for all, until a name is likely. */
interface Sender extends Process {
  readonly key: string;
  readonly job: string;
  readonly info: Stream | undefined;
  readonly attributes: Attributes;
  readonly timeMs: number;
  readonly resource: number;
}

const PROCESSES_AT_ONCE = 4;
const NAMES_SHOWN_MAX = 3;

export class Renames {
  readonly #deps: RenamesDependencies;
  readonly #handOver: HandOver;
  /** These processes needed nothing when they were last looked up. */
  readonly #settled = sparseLru<{ readonly name: string; readonly turn: number }>(PROCESSES_MAX);
  /** This has the turn at which series of a name were last ended. Its processes are looked up again if they return. */
  readonly #endedTurns = sparseLru<number>(PROCESSES_MAX);
  #turn = 0;

  constructor(deps: RenamesDependencies) {
    this.#deps = deps;
    this.#handOver = new HandOver(deps.appender);
  }

  /** Call it when release 0.5.0 has stored points, under its own names. */
  forget(): void {
    if (this.#settled.size > 0) this.#settled.clear();
  }

  /** The processes of these names are looked up again at their next export. */
  noteEnded(names: readonly string[]): void {
    for (const name of names) this.#endedTurns.set(name, ++this.#turn);
  }

  /** Call it before the exports are stored. It throws if a write fails, but not if a read does. */
  async follow(to: Destination, exports: readonly ResourceExport[], list: List): Promise<Renamed> {
    const renamed: Renamed = { continued: [], warnings: [], ended: [] };
    const due = exports.filter((one) => one.derived && !this.#isSettled(keyOf(to, one)));
    if (due.length === 0) return renamed;
    const all = await this.#sendersOf(to, due, list);
    const latestMs = new Map<string, number>();
    const note = (name: string, timeMs: number): unknown =>
      latestMs.set(name, Math.max(timeMs, latestMs.get(name) ?? 0));
    for (const one of all) note(nameOf(to.tenant, one, one), one.timeMs);
    for (const one of exports) note(this.#settled.get(keyOf(to, one))?.name ?? "", one.timeMs);
    const turn = this.#turn;
    const settle = (sender: Sender): unknown =>
      this.#settled.set(sender.key, { name: nameOf(to.tenant, sender, sender), turn });
    const likely = new Map<Sender, OtherName[]>();
    for (const senders of Map.groupBy(all, ({ job }) => job).values()) {
      const names = await orUnread(this.#likelyNames(to.tenant, senders, latestMs), []);
      if (names === undefined) continue;
      for (const [at, sender] of senders.entries())
        if (names[at]?.length) likely.set(sender, names[at]);
        else settle(sender);
    }
    const byResource = await listOf(list, [...likely.keys()], false);
    await mapConcurrently([...likely], PROCESSES_AT_ONCE, async ([sender, names]) => {
      const listed = (byResource.get(sender.resource) ?? []).filter(({ point }) => point >= 0);
      if (!(await this.#takeOver(to, sender, listed, names, renamed))) settle(sender);
    });
    if (renamed.ended.length > 0) await this.#deps.tellEnded(to.tenant, renamed.ended);
    return renamed;
  }

  #isSettled(key: string): boolean {
    const settled = this.#settled.get(key);
    return settled !== undefined && (this.#endedTurns.get(settled.name) ?? 0) <= settled.turn;
  }

  async #sendersOf(to: Destination, due: readonly ResourceExport[], list: List): Promise<Sender[]> {
    const byResource = await listOf(list, due, true);
    const parts = due.map((one) => {
      const own = byResource.get(one.resource) ?? [];
      const chosen = own.filter(({ point }) => point >= 0);
      return { one, own, chosen, infos: own.filter(({ point }) => point < 0) };
    });
    const probed = parts.flatMap(({ chosen, infos }) => [...chosen, ...infos]);
    const stored = await storedLabelsOf(this.#deps, to, probed);
    return parts.flatMap(({ one, own, chosen, infos }) => {
      const [[info], streams] = [streamsOf(infos, stored), streamsOf(chosen, stored)];
      const [first] = streams;
      const key = keyOf(to, one);
      // Relabelling has dropped what would tell.
      if (first === undefined || (info === undefined && infos.length > 0)) {
        this.#settled.set(key, { name: "", turn: this.#turn });
        return [];
      }
      return {
        key,
        job: labelValue(first.labels, "job"),
        instance: labelValue(first.labels, "instance"),
        attributes: attributesOf(info?.labels ?? []),
        isFromSdk: one.derived?.isFromSdk === true,
        startMs: one.totalsStartMs,
        timeMs: minOf(own.map(({ timeMs }) => timeMs)),
        streams,
        info,
        resource: one.resource,
      };
    });
  }

  /** The senders have one job, and share the reads. Most need only the first. */
  async #likelyNames(
    tenant: string,
    senders: readonly Sender[],
    latestMs: ReadonlyMap<string, number>,
  ): Promise<OtherName[][]> {
    const [{ job, attributes }] = senders as [Sender];
    const fitting = attributes.keys().flatMap((name) => {
      const values = senders.map((one) => one.attributes.get(name));
      return values.includes(undefined) ? [] : anyOf(name, ["", ...(values as string[])]);
    });
    const fromMs = minOf(senders.map(({ timeMs }) => timeMs)) - RECENT_MS;
    const read = (matchers: readonly Matcher[]): Promise<StoredPoints> =>
      StoredPoints.read(this.#deps.select, tenant, job, matchers, fromMs);
    const targets = await read([...anyOf(METRIC_NAME, ["target_info"]), ...fitting]);
    const others = new OtherNames(targets.labels);
    const names = senders.map((one) =>
      others
        .of(one.instance, one.attributes, one.isFromSdk)
        // A name that goes on in this very request is another resource's.
        .filter((name) => (latestMs.get(nameOf(tenant, one, name)) ?? 0) < one.timeMs),
    );
    const asking = senders.filter((_, at) => names[at]?.length);
    if (asking.length === 0) return names;
    const witnesses = asking.flatMap((one) => one.streams);
    const stored = await read([...ofMetrics(witnesses), ...ofInstances(names.flat())]);
    return senders.map((one, at) =>
      (names[at] ?? []).filter((name) => predecessorOf(stored, one, name)),
    );
  }

  /** Returns whether the process's next export needs another look, since it may be the rest of this one. */
  async #takeOver(
    to: Destination,
    witnessed: Sender,
    listed: readonly ListedSeries[],
    names: readonly OtherName[],
    { continued, warnings, ended: endedNames }: Renamed,
  ): Promise<boolean> {
    const { tenant } = to;
    const labels = await storedLabelsOf(this.#deps, to, listed);
    const sender = { ...witnessed, streams: streamsOf(listed, labels) };
    const read = (matchers: readonly Matcher[], fromMs: number): Promise<StoredPoints> =>
      StoredPoints.read(this.#deps.select, tenant, sender.job, matchers, fromMs);
    const recentMs = sender.timeMs - RECENT_MS;
    const recent = await orUnread(read(ofInstances([sender, ...names]), recentMs), "too large");
    if (typeof recent !== "object") return recent === undefined;
    const found = names.flatMap((name) => predecessorOf(recent, sender, name) ?? []);
    const lastMs = maxOf(found.map((one) => one.lastMs));
    const young = sender.streams.filter(
      ({ kind, startMs, timeMs }) =>
        kind === "total" && startMs < lastMs && timeMs - startMs <= RECENT_MS,
    );
    for (const { point } of young) continued.push(point);
    const open = found.filter(({ isOpen }) => isOpen);
    const proven = open.filter(({ isProven }) => isProven);
    const ended = proven.length > 0 ? proven : open;
    const guessed = ended.filter(({ name }) => !name.hasSameAttributes);
    if (guessed.length > 1 || ended.some((one) => one.keepsReturning && !one.isProven)) {
      if (warnings.length === 0) warnings.push(undecided(sender, ended));
      return true;
    }
    for (const { name, hasOtherWriters } of ended) {
      const gapMs = await orUnread(this.#gapStartMs(witnessed, name, read), recentMs);
      if (gapMs === undefined) return true;
      const all = ofInstances([sender, name]);
      const stored = gapMs < recentMs ? await orUnread(read(all, gapMs), recent) : recent;
      if (stored === undefined) return true;
      const streams = sender.streams.concat(hasOtherWriters ? [] : (sender.info ?? []));
      const histories = streams.values().map((one) => historyOf(stored, sender, one, name));
      await this.#handOver.write(tenant, this.#deps.limits.forTenant(tenant), histories);
      const digest = nameOf(tenant, sender, name);
      this.noteEnded([digest]);
      endedNames.push(digest);
    }
    return young.length > 0 || ended.length > 0;
  }

  /** Returns when the process's totals last had their present name, or Infinity. A rollback may have lasted for hours. */
  async #gapStartMs(
    sender: Sender,
    name: OtherName,
    read: (matchers: readonly Matcher[], fromMs: number) => Promise<StoredPoints>,
  ): Promise<number> {
    const totals = sender.streams.filter(({ kind }) => kind === "total");
    if (totals.length === 0) return Infinity;
    const stored = await read([...ofMetrics(totals), ...ofInstances([sender])], sender.startMs);
    const lasts = totals.flatMap(
      (one) => historyOf(stored, sender, one, name).own.findLast(isShown) ?? [],
    );
    return minOf(lasts.map(({ endMs }) => endMs));
  }
}

/** Scripts and Collectors may give their totals a new start in each export. */
function keyOf(to: Destination, one: ResourceExport): string {
  return processKey(to, one, one.derived?.isFromSdk ? one.totalsStartMs : 0);
}

async function listOf(
  list: List,
  all: readonly { readonly resource: number }[],
  witnessesOnly: boolean,
): Promise<Map<number, ListedSeries[]>> {
  const resources = new Set(all.map(({ resource }) => resource));
  const listed = resources.size === 0 ? [] : await list({ resources, witnessesOnly });
  return Map.groupBy(listed, ({ resource }) => resource);
}

function streamsOf(
  listed: readonly ListedSeries[],
  stored: ReadonlyMap<ListedSeries, Labels | undefined>,
): Stream[] {
  return listed.flatMap((series) => {
    const labels = stored.get(series);
    return labels === undefined ? [] : { ...series, labels };
  });
}

function nameOf(tenant: string, { job }: Sender, { instance }: { instance: string }): string {
  return shortDigest([tenant, job, instance]);
}

function ofInstances(all: readonly { readonly instance: string }[]): Matcher[] {
  return anyOf(
    "instance",
    all.map(({ instance }) => instance),
  );
}

function ofMetrics(streams: readonly Stream[]): Matcher[] {
  return anyOf(
    METRIC_NAME,
    streams.map(({ labels }) => labelValue(labels, METRIC_NAME)),
  );
}

/** The push itself may still succeed. Undefined means that the next export should try again, which is no use for a read beyond the limits. */
async function orUnread<Result, const Instead>(
  read: Promise<Result>,
  tooLarge: Instead,
): Promise<Result | Instead | undefined> {
  try {
    return await read;
  } catch (error) {
    if (!(error instanceof OpError)) throw error;
    return isOverLimit(error) ? tooLarge : undefined;
  }
}

function undecided({ job, instance }: Sender, found: readonly Predecessor[]): Omission {
  const quoted = (text: string): string => JSON.stringify(text.slice(0, 200));
  const names = found.map(({ name }) => quoted(name.instance)).sort();
  const shown = names.slice(0, NAMES_SHOWN_MAX).join(", ");
  const text = `instance ${quoted(instance)} of job ${quoted(job)}: its attributes and points also fit ${shown}, so one process may show twice for five minutes, and its first totals are not counted. Set the resource attribute service.instance.id`;
  return { points: 0, text, isWarning: true };
}

/**
 * Label names and values, as drop-downs of dashboards ask for them. Of a long time only the ends are asked for each time; what the days
 * between had is kept for as long as it is right, so nobody ever misses a label that is there.
 *
 *     start ── asked ──┬── kept: whole days ──┬── asked ── end
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { SharedWork } from "../../base/shared-work.ts";
import { TIME_MIN_MS } from "../../http/time-parameter.ts";
import type { Limits } from "../../model/limits.ts";
import { listJson } from "../../query/list-json.ts";
import type { LabelsQuery, Listed } from "../../query/service.ts";
import { labelsWindow } from "../../query/window.ts";
import type { TimeRange } from "./cacheable.ts";
import { type AnswerCache, historyOf } from "./frontend-cache.ts";
import type { StoredHistory } from "./invalidation-state.ts";
import { type CheckedAnswer, changedFromMs, isStillRight, lateMaxMs } from "./validity.ts";

export interface ListQuestion {
  readonly tenant: string;
  /** What is listed. */
  readonly about: string;
  readonly query: LabelsQuery;
  readonly limits: Limits;
  readonly nowMs: number;
  readonly ask: (query: LabelsQuery, signal: AbortSignal) => Promise<Listed<string>>;
  /** Lists as `ask` gives them, as one, with everything once. */
  readonly join: (lists: readonly (readonly string[])[]) => readonly string[];
}

/** The days in the middle, and what is needed to know them. */
interface Middle {
  readonly days: TimeRange;
  readonly cache: AnswerCache;
  readonly history: StoredHistory;
}

interface StoredList extends CheckedAnswer {
  readonly list: Listed<string>;
}

const REQUEST = { request_type: "label_names_and_values" } as const;
const DAY_MS = 86_400_000;
/** Fewer days are not worth a question of their own. */
export const KEPT_MIN_MS = 2 * DAY_MS;

export class KeptLists {
  /** undefined: nothing is kept. */
  readonly #cache: AnswerCache | undefined;
  readonly #underWay = new SharedWork<Listed<string>>();

  constructor(cache: AnswerCache | undefined) {
    this.#cache = cache;
  }

  /** Who asks while the same is being found out gets the same. */
  async get(question: ListQuestion, signal: AbortSignal): Promise<Listed<string>> {
    const { tenant, about, query, ask } = question;
    if (query.noStore === true) return await ask(query, signal);
    const key = JSON.stringify([tenant, about, query]);
    return await this.#underWay.get(key, signal, (shared) => this.#find(question, shared));
  }

  async #find(question: ListQuestion, signal: AbortSignal): Promise<Listed<string>> {
    const { query, limits, nowMs, ask } = question;
    const window = labelsWindow(query, limits, nowMs);
    const middle = window && (await this.#middle(question, window, signal));
    if (window === undefined || middle === undefined) return await ask(query, signal);
    const { minTimeMs, maxTimeMs } = middle.days;
    const ends = [
      { ...query, startMs: window.minTimeMs, endMs: minTimeMs - 1 },
      { ...query, startMs: maxTimeMs + 1 },
    ].filter(({ startMs, endMs }) => startMs <= endMs);
    const lists = await Promise.all([
      this.#ofDays(question, middle, signal),
      ...ends.map((end) => ask(end, signal)),
    ]);
    return joined(question, lists);
  }

  async #middle(
    { tenant, limits, nowMs }: ListQuestion,
    window: TimeRange,
    signal: AbortSignal,
  ): Promise<Middle | undefined> {
    const cache = this.#cache;
    const days = wholeDays(window, nowMs - limits.maxCacheFreshnessMs);
    if (cache === undefined || days === undefined) return undefined;
    if (limits.resultsCacheTtlForLabelsQueryMs <= 0) return undefined;
    const history = await historyOf(cache, tenant, signal);
    return history && { days, cache, history };
  }

  async #ofDays(
    question: ListQuestion,
    { days, cache, history }: Middle,
    signal: AbortSignal,
  ): Promise<Listed<string>> {
    const { lists, metrics } = cache;
    const { query, limits, nowMs, ask } = question;
    metrics.requests.inc(REQUEST);
    const key = keyOf(question, days);
    const [entry] = await lists.get([key]);
    const stored = entry && readEntry(entry);
    if (stored !== undefined && isRight(stored, days, history, limits)) {
      metrics.hits.inc(REQUEST);
      return stored.list;
    }
    const list = await ask({ ...query, startMs: days.minTimeMs, endMs: days.maxTimeMs }, signal);
    // With a warning it may be incomplete.
    if (list.warnings.length === 0) {
      const blocks = history.blocksMark(days, 0);
      const kept: StoredList = { checkedAtMs: nowMs, blocks, list };
      lists.set(key, Buffer.from(listJson(kept)), limits.resultsCacheTtlForLabelsQueryMs);
    }
    return list;
  }
}

/** The days (UTC) of the window that were over at `steadyMs`; undefined: too few. */
function wholeDays({ minTimeMs, maxTimeMs }: TimeRange, steadyMs: number): TimeRange | undefined {
  const isFromEver = minTimeMs === TIME_MIN_MS;
  const fromMs = isFromEver ? minTimeMs : Math.ceil(minTimeMs / DAY_MS) * DAY_MS;
  const toMs = Math.floor(Math.min(maxTimeMs + 1, steadyMs) / DAY_MS) * DAY_MS;
  return toMs - fromMs < KEPT_MIN_MS ? undefined : { minTimeMs: fromMs, maxTimeMs: toMs - 1 };
}

function joined(
  { join, query: { limit } }: ListQuestion,
  lists: readonly Listed<string>[],
): Listed<string> {
  const all = join(lists.map(({ items }) => items));
  const items = limit > 0 ? all.slice(0, limit) : all;
  return {
    items,
    truncated: items.length < all.length || lists.some(({ truncated }) => truncated),
    warnings: [...new Set(lists.flatMap(({ warnings }) => warnings))],
  };
}

function keyOf(
  { tenant, about, query: { matcherSets, limit } }: ListQuestion,
  days: TimeRange,
): string {
  const answer = JSON.stringify([about, matcherSets, limit, days]);
  return `lists:${tenant}:${createHash("sha256").update(answer).digest("base64url")}`;
}

function isRight(
  stored: CheckedAnswer,
  reads: TimeRange,
  history: StoredHistory,
  limits: Limits,
): boolean {
  const reading = { reads, resolutionMaxMs: 0, lateMaxMs: lateMaxMs(limits) };
  const isSame = isStillRight(stored, reading, history);
  return isSame && changedFromMs(stored, reads, history) === undefined;
}

/** Undefined if it is damaged. */
function readEntry(entry: Uint8Array): StoredList | undefined {
  try {
    return JSON.parse(Buffer.from(entry).toString()) as StoredList;
  } catch {
    return undefined;
  }
}

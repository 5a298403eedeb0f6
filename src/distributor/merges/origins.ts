/** Lets one origin at a time write each stored series (docs/internals/decisions/0048-merged-series.md). */
import {
  CLAIM_ENDS,
  CLAIM_FIELDS,
  CLAIM_FIRST_MS,
  CLAIM_ID,
  CLAIM_LAST_MS,
  CLAIM_ORIGIN,
  REFUSE,
  SKIP,
  STORE,
} from "../../rpc/calls/origins.ts";
import {
  FIRST_MS,
  FORMER,
  FORMER_COUNT,
  HAS_ENDED,
  IS_TOUCHED,
  LAST_MS,
  ORIGIN_MASK,
  OriginTable,
  REFUSED_MS,
  WRITER,
} from "./origin-table.ts";

/** PromQL's default lookback: without a stale marker, a series ends this long after its last sample. */
const LOOKBACK_MS = 5 * 60_000;
/** Prometheus' default scrape interval: targets that start together are all scraped within it. */
const FIRST_ROUND_MS = 60_000;
/** A tenant has this many tables, so that growing or sweeping one is a short pause. */
const PARTS = 16;

export class Origins {
  /** It counts the rows that were let through because `seriesMax` was reached. */
  uncheckedRows = 0;
  readonly #tenants = new Map<string, (OriginTable | undefined)[]>();
  readonly #seriesMax: number;
  readonly #seed: number;
  #seriesCount = 0;
  #sweeps = 0;

  constructor(seriesMax: number, seed: number) {
    this.#seriesMax = seriesMax;
    this.#seed = seed;
  }

  get sizeBytes(): number {
    let bytes = 0;
    for (const tables of this.#tenants.values())
      for (const table of tables) bytes += table?.words.byteLength ?? 0;
    return bytes;
  }

  /** Returns a verdict for each claim. A retry of a row that was to be stored is stored too. */
  judge(tenant: string, claims: Float64Array): Uint8Array {
    const tables = this.#tenants.getOrInsertComputed(tenant, () => []);
    const verdicts = new Uint8Array(claims.length / CLAIM_FIELDS);
    for (let row = 0, claim = 0; row < verdicts.length; row++, claim += CLAIM_FIELDS) {
      const id0 = (claims[claim + CLAIM_ID] as number) >>> 0;
      const id1 = (claims[claim + CLAIM_ID + 1] as number) >>> 0;
      const id2 = (claims[claim + CLAIM_ID + 2] as number) >>> 0;
      const table = (tables[id0 % PARTS] ??= new OriginTable(this.#seed));
      const at = table.find(id0, id1, id2);
      if (table.words[at + WRITER] !== 0) verdicts[row] = verdictOf(table, at, claims, claim);
      else if (this.#seriesCount >= this.#seriesMax) this.uncheckedRows++;
      else if (claims[claim + CLAIM_FIRST_MS] !== Infinity) {
        this.#seriesCount++;
        handOver(table, table.add(id0, id1, id2), claims, claim);
      }
    }
    return verdicts;
  }

  /** Call it once a minute. A series is then forgotten after 16 to 32 idle minutes. */
  sweep(): void {
    const part = this.#sweeps++ % PARTS;
    for (const [tenant, tables] of this.#tenants) {
      const table = tables[part];
      if (table === undefined) continue;
      this.#seriesCount -= table.count;
      table.sweep();
      this.#seriesCount += table.count;
      if (table.count === 0) tables[part] = undefined;
      if (tables.every((one) => one === undefined)) this.#tenants.delete(tenant);
    }
  }
}

function verdictOf(table: OriginTable, at: number, claims: Float64Array, claim: number): number {
  const { words, times } = table;
  const origin = claims[claim + CLAIM_ORIGIN] as number;
  const firstMs = claims[claim + CLAIM_FIRST_MS] as number;
  const lastMs = claims[claim + CLAIM_LAST_MS] as number;
  const writer = (words[at + WRITER] as number) | IS_TOUCHED;
  const time = at >> 1;
  const sinceMs = times[time + FIRST_MS] as number;
  const untilMs = times[time + LAST_MS] as number;
  words[at + WRITER] = writer;
  if (origin === (writer & ORIGIN_MASK)) {
    // After a gap it begins again, so that the others do not take over when their senders return.
    const isAfterGap = firstMs !== Infinity && firstMs - untilMs >= LOOKBACK_MS;
    if (firstMs < sinceMs || isAfterGap) times[time + FIRST_MS] = firstMs;
    if (lastMs > untilMs) times[time + LAST_MS] = lastMs;
    if (claims[claim + CLAIM_ENDS] === 1) words[at + WRITER] = writer | HAS_ENDED;
    else if (lastMs > untilMs) words[at + WRITER] = writer & ~HAS_ENDED;
    return STORE;
  }
  if (firstMs === Infinity) return SKIP;
  const isFormer = words.subarray(at + FORMER, at + FORMER + FORMER_COUNT).includes(origin);
  const isContested = untilMs - (times[time + REFUSED_MS] as number) < LOOKBACK_MS;
  // Only an origin that is known to run beside another has to wait for the writer's end.
  const waitMs =
    sinceMs === untilMs && !isFormer ? FIRST_ROUND_MS : isFormer || isContested ? LOOKBACK_MS : 0;
  if (firstMs > untilMs && ((writer & HAS_ENDED) !== 0 || firstMs - untilMs >= waitMs)) {
    addFormer(words, at, writer & ORIGIN_MASK);
    handOver(table, at, claims, claim);
    return STORE;
  }
  // A predecessor's last samples may arrive after its successor's first.
  if (lastMs < sinceMs && (isFormer || sinceMs - lastMs >= waitMs)) {
    if (!isFormer) addFormer(words, at, origin);
    return STORE;
  }
  times[time + REFUSED_MS] = untilMs;
  return REFUSE;
}

function addFormer(words: Uint32Array, at: number, origin: number): void {
  words.copyWithin(at + FORMER + 1, at + FORMER, at + FORMER + FORMER_COUNT - 1);
  words[at + FORMER] = origin;
}

function handOver(
  { words, times }: OriginTable,
  at: number,
  claims: Float64Array,
  claim: number,
): void {
  const ended = claims[claim + CLAIM_ENDS] === 1 ? HAS_ENDED : 0;
  const time = at >> 1;
  if (words[at + WRITER] === 0) times[time + REFUSED_MS] = -Infinity;
  words[at + WRITER] = (claims[claim + CLAIM_ORIGIN] as number) | ended | IS_TOUCHED;
  times[time + FIRST_MS] = claims[claim + CLAIM_FIRST_MS] as number;
  times[time + LAST_MS] = claims[claim + CLAIM_LAST_MS] as number;
}

/** The data and the requests of `hostile-reads`. */
import { Writer } from "protobufjs";
import { compressSync } from "snappy";
import type { Series } from "../../e2e/harness/remote-write.ts";

export const NOW_S = Math.floor(Date.now() / 60_000) * 60;
const SPAN_S = 3300;
const BUCKETS = 100;

export interface Read {
  /** Below /prometheus. */
  readonly path: string;
  readonly body?: string | Uint8Array;
}

export function named(
  name: string,
  count: number,
  more: (i: number) => object = () => ({}),
): Series[] {
  const samples = [{ timestampMs: 1000 * NOW_S, value: 1 }];
  return Array.from({ length: count }, (_, i) => ({
    labels: { __name__: name, i: `${i}` },
    samples,
    ...more(i),
  }));
}

/** `count` series of `m`, as in the tenant that asks too much. */
export function hostileSeries(count: number): Series[] {
  const timesMs = Array.from(
    { length: SPAN_S / 60 + 1 },
    (_, at) => 1000 * (NOW_S - SPAN_S + 60 * at),
  );
  const letters = (i: number): string =>
    (BigInt(i + 1) ** 29n % 2n ** 200n)
      .toString(2)
      .slice(0, 60)
      .replaceAll("0", "a")
      .replaceAll("1", "b");
  return [
    ...named("m", count, (i) => ({
      samples: timesMs.map((timestampMs) => ({ timestampMs, value: Math.sin(i + timestampMs) })),
    })),
    ...named("wide", 40 * count, (i) => ({
      labels: {
        __name__: "wide",
        id: `${i}`.padEnd(200, "x"),
        ...(i < 3000 && { letters: letters(i) }),
      },
    })),
    ...named("h", Math.ceil(count / 10), () => ({
      samples: [],
      histograms: timesMs.map(histogram),
    })),
  ];
}

function histogram(timeMs: number): Uint8Array {
  const writer = Writer.create().uint32(8).uint64(BUCKETS).uint32(32).sint32(3);
  writer.uint32(90).fork().uint32(16).uint32(BUCKETS).ldelim().uint32(98).fork();
  for (let bucket = 0; bucket < BUCKETS; bucket++) writer.sint64(bucket === 0 ? 1 : 0);
  return writer.ldelim().uint32(120).int64(timeMs).finish();
}

function form(route: string, pairs: readonly (readonly [string, string | number])[]): Read {
  const texts = pairs.map(([name, value]): [string, string] => [name, String(value)]);
  return { path: `/api/v1/${route}`, body: new URLSearchParams(texts).toString() };
}

export function instant(query: string): Read {
  return form("query", Object.entries({ query, time: NOW_S }));
}

export function range(query: string, steps = 11_000, spanS = SPAN_S): Read {
  const window = {
    start: NOW_S - spanS,
    end: NOW_S,
    step: Math.ceil((1000 * spanS) / steps) / 1000,
  };
  return form("query_range", Object.entries({ query, ...window }));
}

function remoteRead(matchers: number, isStreamed: boolean): Read {
  const writer = Writer.create()
    .uint32(10)
    .fork()
    .uint32(16)
    .int64(1000 * NOW_S);
  writer.uint32(26).fork().uint32(8).int32(1).uint32(18).string("__name__").ldelim();
  for (let i = 0; i < matchers; i++) writer.uint32(26).uint32(0);
  writer.ldelim().uint32(16).int32(Number(isStreamed));
  return { path: "/api/v1/read", body: compressSync(Buffer.from(writer.finish())) };
}

function selectors(route: string, count: number, selector: (i: number) => string): Read {
  return form(
    route,
    Array.from({ length: count }, (_, i) => ["match[]", selector(i)] as const),
  );
}

const copied = (input: string): string => `label_join(${input}, "id", "", "id", "id", "id", "id")`;

/** Each may be answered or refused. */
export const LARGE_READS: Readonly<Record<string, Read>> = {
  steps: range("m"),
  "steps that fit": range("m", 1000),
  "two splits": range("last_over_time(m[2d] @ end())", 4000, 2 * 86_400),
  subquery: instant('max_over_time(m{i="1"}[50m:1ms])'),
  "subquery points": instant("m[55m:100ms]"),
  join: range("count(m + on(i) (m * 2))"),
  count_values: range('count_values("v", m * time())', 2000),
  label_join: instant(copied(copied(copied("wide")))),
  sort: instant("sort(wide)"),
  histograms: range("h", 5000),
  "histogram sums": range("histogram_count(sum by (i) (h))"),
  "label values": { path: "/api/v1/label/id/values" },
  series: selectors("series", 1, () => "wide"),
  federate: { path: "/federate?match[]=wide" },
  cardinality: { path: "/api/v1/cardinality/label_values?label_names[]=id" },
  "remote read": remoteRead(0, false),
  "streamed read": remoteRead(0, true),
  "empty matchers": remoteRead(2_000_000, false),
  parameters: { path: "/api/v1/labels", body: "a&".repeat(5_000_000) },
  padding: { path: "/api/v1/query", body: `query=${"1".repeat(10_000_000)}` },
  "large patterns": selectors("labels", 3000, (i) => `m{i=~"${"[a-z]{1000}".repeat(20)}${i}"}`),
  "many states": selectors("series", 6, (i) => `wide{letters=~"(a|b)*a(a|b){14}${i}"}`),
};

/** One call of the kernel that takes minutes, and a query that stops between two series. */
export const SLOW_READS: readonly Read[] = [
  range('quantile_over_time(0.5, m{i="1"}[50m:10ms])', 11_000, 600),
  range("sum(quantile_over_time(0.5, m[50m:1s]))", 11_000, 600),
];

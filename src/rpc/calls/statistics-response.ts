/** The JSON of label statistics, written and read in steps: a label can have millions of values. */
import { Buffer } from "node:buffer";
import * as z from "zod";
import { inSteps, type Work } from "../../base/work.ts";
import type { LabelStatistics } from "../../storage/label-statistics.ts";
import { listJson, parseListJson } from "../../wire/list-json.ts";
import { count, parsed, texts } from "../http/messages.ts";
import type { ListResponse } from "../http/rpc-route.ts";

/** Neither can occur inside a string, where quotes are escaped. */
const VALUES = ',"values":';
const COUNTS = ',"valueSeriesCounts":[';
const STEP_COUNTS = 8192;
const STEP_BYTES = 32 * 1024;
const COUNT_LIST = /^(?:0|[1-9]\d{0,14})(?:,(?:0|[1-9]\d{0,14}))*$/;

const statisticsSchema = z.object({
  seriesCount: count,
  chunkCount: count,
  minTimeMs: z.number().nullable(),
  maxTimeMs: z.number().nullable(),
  labels: z.array(
    z.object({
      name: z.string(),
      seriesCount: count,
      valueCount: count,
      valueBytes: count,
      values: texts,
      valueSeriesCounts: z.array(count),
    }),
  ),
});

export function statisticsResponse(statistics: LabelStatistics): ListResponse {
  return { kind: "list", parts: encode(statistics) };
}

function* encode({ labels, ...totals }: LabelStatistics): Work<Buffer[]> {
  const parts: Buffer[] = [Buffer.from(`${JSON.stringify(totals).slice(0, -1)},"labels":[`)];
  for (const [index, { values, valueSeriesCounts: counts, ...label }] of labels.entries()) {
    parts.push(Buffer.from((index > 0 ? "," : "") + JSON.stringify(label).slice(0, -1) + VALUES));
    for (const part of yield* listJson(values)) parts.push(part);
    parts.push(Buffer.from(COUNTS));
    yield* inSteps(counts.length, STEP_COUNTS, (from, to) => {
      parts.push(Buffer.from((from > 0 ? "," : "") + counts.slice(from, to).join(",")));
    });
    parts.push(Buffer.from("]}"));
    yield;
  }
  return [...parts, Buffer.from("]}")];
}

/** The two long lists of each label are cut out and read here; the rest, and anything unexpected, goes through the schema. */
export function* decodeStatisticsInSteps(body: Buffer): Work<LabelStatistics> {
  const lists: { values: string[]; valueSeriesCounts: number[] }[] = [];
  let [rest, from] = ["", 0];
  for (let at = body.indexOf(VALUES); at >= 0; at = body.indexOf(VALUES, from)) {
    const countsAt = body.indexOf(COUNTS, at);
    const end = body.indexOf("]", countsAt);
    if (countsAt < 0 || end < 0) return decodeStatistics(body);
    const values = yield* parseListJson(body.subarray(at + VALUES.length, countsAt));
    const valueSeriesCounts = yield* parseCounts(body.subarray(countsAt + COUNTS.length, end));
    if (values === undefined || valueSeriesCounts === undefined) return decodeStatistics(body);
    lists.push({ values, valueSeriesCounts });
    rest += `${body.toString("utf8", from, at)}${VALUES}[]${COUNTS}`;
    from = end;
  }
  const found = decodeStatistics(Buffer.concat([Buffer.from(rest), body.subarray(from)]));
  if (found.labels.length !== lists.length) return decodeStatistics(body);
  return { ...found, labels: found.labels.map((label, i) => ({ ...label, ...lists[i] })) };
}

function decodeStatistics(body: Buffer): LabelStatistics {
  return parsed("response", statisticsSchema, body);
}

function* parseCounts(list: Buffer): Work<number[] | undefined> {
  const counts: number[] = [];
  for (let from = 0; from < list.length;) {
    const comma = list.indexOf(",", from + STEP_BYTES);
    const to = comma < 0 ? list.length : comma;
    const text = list.toString("latin1", from, to);
    if (!COUNT_LIST.test(text)) return undefined;
    for (const one of JSON.parse(`[${text}]`) as number[]) counts.push(one);
    from = to + 1;
    yield;
  }
  return counts;
}

/**
 * Reads VictoriaMetrics' /api/v1/export: a line of JSON for each series.
 *
 * The lines have no order and no end marker, so their samples are compared with a count that the source makes first.
 */
import { isUtf8 } from "node:buffer";
import * as z from "zod";
import { tryParseJson } from "../../../../base/parse-json.ts";
import type { TimeRange } from "../../../../base/time-range.ts";
import { exactSelectorOf } from "../../../../sidecar/selectors.ts";
import { STALE_BITS } from "../../../../wire/histogram.ts";
import type { ReadQuestion } from "../../../../wire/remote-read.ts";
import { type OnSeries, type Protocol, type RemoteSeries, Unfinished } from "./protocol.ts";
import { incomplete, type SourceClient, tooLarge } from "./source-client.ts";

export const LINE_BYTES_MAX = 32 << 20;
/** Neighbours are mostly of one metric, so one query finds the exact values of many. */
const BATCH_BYTES = 2 << 20;
const NEWLINE = 10;

const COUNT = z.object({
  result: z.array(z.object({ value: z.tuple([z.number(), z.string()]) })).max(1),
});

/** The elements of the lists are checked while they are copied, which is several times faster. */
const list = z.custom<readonly unknown[]>(Array.isArray);
const LINE = z.object({ metric: z.looseObject({}), values: list, timestamps: list });

export class VictoriaExport implements Protocol {
  /** It takes no time before 1970, and none that overflows 64 bits of nanoseconds. */
  readonly times: TimeRange = { minTimeMs: 0, maxTimeMs: Date.UTC(2262, 0) };
  readonly #client: SourceClient;

  constructor(client: SourceClient) {
    this.#client = client;
  }

  async read(question: ReadQuestion, onSeries: OnSeries): Promise<void> {
    const expected = await this.#count(question);
    const form = {
      "match[]": exactSelectorOf(question.matchers),
      start: new Date(question.minTimeMs).toISOString(),
      end: new Date(question.maxTimeMs).toISOString(),
      deny_partial_response: "1",
    };
    await this.#client.stream({ method: "POST", form }, async (body) => {
      const counts = { samples: 0 };
      const rest = new Unfinished();
      let batch: RemoteSeries[] = [];
      let batchBytes = 0;
      for await (const part of body) {
        const end = part.lastIndexOf(NEWLINE);
        rest.add(end < 0 ? part : part.subarray(0, end));
        if (rest.length > LINE_BYTES_MAX) throw tooLarge("a line", LINE_BYTES_MAX);
        if (end < 0) continue;
        batchBytes += rest.length;
        for (const line of linesOf(rest.take())) batch.push(seriesOf(line, counts));
        rest.add(part.subarray(end + 1));
        if (batchBytes < BATCH_BYTES) continue;
        if (!(await onSeries(batch))) return;
        [batch, batchBytes] = [[], 0];
      }
      if (!(await onSeries(batch))) return;
      if (rest.length > 0) throw incomplete("a line ends early");
      // More may have been written since.
      if (counts.samples >= expected) return;
      throw incomplete(`it has ${counts.samples} samples, and the source counts ${expected}`);
    });
  }

  /** Without stale markers. */
  async #count({ matchers, minTimeMs, maxTimeMs }: ReadQuestion): Promise<number> {
    const selector = exactSelectorOf(matchers);
    const data = await this.#client.query({
      query: `sum(count_over_time(${selector}[${maxTimeMs - minTimeMs + 1}ms]))`,
      time: new Date(maxTimeMs).toISOString(),
      nocache: "1",
      // Otherwise a recent time is moved back by 30 seconds.
      latency_offset: "1ms",
      deny_partial_response: "1",
    });
    const result = COUNT.safeParse(data).data?.result;
    if (result === undefined) throw incomplete("/api/v1/query gave no count");
    return Number(result[0]?.value[1] ?? 0);
  }
}

function* linesOf(bytes: Buffer): Generator<Buffer> {
  let from = 0;
  for (let end = bytes.indexOf(NEWLINE); end >= 0; end = bytes.indexOf(NEWLINE, from)) {
    yield bytes.subarray(from, end);
    from = end + 1;
  }
  yield bytes.subarray(from);
}

function seriesOf(bytes: Buffer, counts: { samples: number }): RemoteSeries {
  const text = bytes.toString();
  const line = tryParseJson(text) as z.infer<typeof LINE>;
  // The text of an error may follow the lines.
  const malformed = (): Error => incomplete(`a line is not a series: ${text.slice(0, 500)}`);
  if (!LINE.safeParse(line).success || line.values.length !== line.timestamps.length) {
    throw malformed();
  }
  const labels = Object.entries(line.metric).map(([name, value]) => {
    if (typeof value !== "string") throw malformed();
    return { name, value };
  });
  const times = new Float64Array(line.timestamps.length);
  const values = new Float64Array(times.length);
  for (let i = 0; i < times.length; i++) {
    const [timeMs, value] = [line.timestamps[i], line.values[i]];
    if (!Number.isSafeInteger(timeMs)) throw malformed();
    times[i] = timeMs as number;
    // VictoriaMetrics stores no NaN but the stale marker.
    if (value === null) new BigUint64Array(values.buffer)[i] = STALE_BITS;
    else if (typeof value === "number" || value === "Infinity" || value === "-Infinity") {
      values[i] = Number(value);
      counts.samples++;
    } else throw malformed();
  }
  return { labels, isRenamed: !isUtf8(bytes), samples: { times, values } };
}

/** Reads the stored samples of given series through the query API, as the tenant's users would. */
import * as z from "zod";
import { errorMessage } from "../../../base/errors.ts";
import { tryParseJson } from "../../../base/parse-json.ts";
import type { TimeRange } from "../../../base/time-range.ts";
import { formatLabels, type Labels, labelValue, METRIC_NAME } from "../../../model/labels.ts";
import { type Matcher, quoteRegex } from "../../../model/matchers.ts";
import { selectorText } from "../../../promql/syntax/printer.ts";
import type { HttpAnswer, HttpClient } from "../../../sys/http-client.ts";
import { CommandError, type CommandMachine } from "../../command.ts";
import { harmless } from "../table.ts";
import { Refusal, reasonOf } from "./upload-client.ts";

const TIMEOUT_MS = 150_000;
const RETRIES_MS = [1_000, 2_000, 4_000, 8_000];

const SUCCESS = z.object({ status: z.literal("success") });
const NO_NAMES = z.object({ data: z.array(z.string()).max(0) });
const FAILURE = z.object({ error: z.string() });
const MATRIX = z.object({
  data: z.object({
    result: z.array(
      z.object({
        metric: z.record(z.string(), z.string()),
        values: z.custom<[number, string][]>(arePoints).default([]),
        histograms: z.array(z.tuple([z.number(), z.object({ sum: z.string() })])).default([]),
      }),
    ),
  }),
});

/** Values by time. A histogram stands as its sum. */
export type Stored = ReadonlyMap<number, number>;

export interface QueryProblem {
  readonly problem: string;
  /** The server may respond otherwise later. */
  readonly isPassing: boolean;
}

export class QueryClient {
  /** What Grafana's data source has. */
  readonly url: string;
  readonly #tenant: string | undefined;
  readonly #http: HttpClient;
  readonly #clock: CommandMachine["clock"];

  constructor(
    target: { url: string; tenant: string | undefined; http: HttpClient },
    { clock }: Pick<CommandMachine, "clock">,
  ) {
    this.url = target.url.replace(/\/+$/, "");
    this.#tenant = target.tenant;
    this.#http = target.http;
    this.#clock = clock;
  }

  /** Why the tenant cannot be queried at this URL, if so. */
  async check(): Promise<QueryProblem | undefined> {
    const answer = await this.#query({ query: "1" });
    return SUCCESS.safeParse(tryParseJson(answer.body)).success ? undefined : problemOf(answer);
  }

  /** False only if the tenant certainly has none. */
  async mayHaveSeries({ minTimeMs, maxTimeMs }: TimeRange): Promise<boolean> {
    const range = { start: String(minTimeMs / 1000), end: String(maxTimeMs / 1000) };
    return !NO_NAMES.safeParse(tryParseJson((await this.#query(range, "labels")).body)).success;
  }

  async read(labels: Labels, range: TimeRange): Promise<Stored | QueryProblem> {
    const found = await this.#select([labels], range);
    return "problem" in found ? found : (found[0] as Stored);
  }

  /** A query costs much more than a series in it, so those of a metric share one. One that meets a limit is divided. */
  async readAll<Series extends { readonly labels: Labels }>(
    all: readonly Series[],
    range: TimeRange,
  ): Promise<Map<Series, Stored> | QueryProblem> {
    const kinds = Map.groupBy(all, ({ labels }) =>
      JSON.stringify([labelValue(labels, METRIC_NAME), labels.map(({ name }) => name)]),
    );
    const stored = new Map<Series, Stored>();
    for (let left = [...kinds.values()], some = left.pop(); some !== undefined; some = left.pop()) {
      const found = await this.#select(
        some.map(({ labels }) => labels),
        range,
      );
      const middle = some.length >> 1;
      if (!("problem" in found))
        some.forEach((series, i) => stored.set(series, found[i] as Stored));
      else if (middle > 0) left.push(some.slice(middle), some.slice(0, middle));
      else {
        const name = harmless(formatLabels(some[0]?.labels ?? []));
        return { ...found, problem: `the query for ${name} fails: ${found.problem}` };
      }
    }
    return stored;
  }

  /** The series must have the same label names, in the same order. */
  async #select(
    all: readonly Labels[],
    { minTimeMs, maxTimeMs }: TimeRange,
  ): Promise<Stored[] | QueryProblem> {
    const names = (all[0] ?? []).map(({ name }) => name);
    const matchers = names.map((name, at): Matcher => {
      const values = [...new Set(all.map((labels) => labels[at]?.value ?? ""))];
      if (values.length === 1) return { type: "=", name, value: values[0] as string };
      return { type: "=~", name, value: values.map(quoteRegex).join("|") };
    });
    const answer = await this.#query({
      query: `${selectorText({ metric: "", matchers })}[${maxTimeMs - minTimeMs + 1}ms]`,
      time: new Date(maxTimeMs).toISOString(),
      dedup: "false",
      max_source_resolution: "0s",
      partial_response: "false",
    });
    const result = MATRIX.safeParse(tryParseJson(answer.body)).data?.data.result;
    if (result === undefined) return problemOf(answer);
    // The selector also matches series with further labels, and other combinations of the values.
    const byValues = new Map(
      result
        .filter(({ metric }) => Object.keys(metric).length === names.length)
        .map((series) => [JSON.stringify(names.map((name) => series.metric[name])), series]),
    );
    return all.map((labels) => {
      const series = byValues.get(JSON.stringify(labels.map(({ value }) => value)));
      const stored = new Map<number, number>();
      for (const [time, text] of series?.values ?? [])
        stored.set(Math.round(time * 1000), numberOf(text));
      for (const [time, { sum }] of series?.histograms ?? [])
        stored.set(Math.round(time * 1000), numberOf(sum));
      return stored;
    });
  }

  /** Status 0: there was no response, and the body says why. */
  async #query(form: Record<string, string>, route = "query"): Promise<HttpAnswer> {
    const headers = {
      "cache-control": "no-store",
      ...(this.#tenant !== undefined && { "x-scope-orgid": this.#tenant }),
    };
    const url = `${this.url}/api/v1/${route}`;
    for (const retriesMs = [...RETRIES_MS]; ;) {
      const answer = await this.#http
        .request({ method: "POST", url, form, headers, accept: "*/*", timeoutMs: TIMEOUT_MS })
        .catch((error: unknown) => ({ status: 0, body: errorMessage(error) }));
      const delayMs = isPassing(answer) ? retriesMs.shift() : undefined;
      if (delayMs === undefined) return answer;
      await new Promise<void>((resolve) => this.#clock.after(delayMs, () => resolve()));
    }
  }
}

/**
 * Finds the query API at `--query-url`, or else beside the upload API at `target.url`. An import needs it, because an upload hides
 * stored samples that have the same time and another value, and only a query shows those.
 */
export async function connectQueries(
  flag: string | undefined,
  target: { url: string; tenant: string | undefined; http: HttpClient },
  machine: Pick<CommandMachine, "clock">,
): Promise<QueryClient> {
  const queries = new QueryClient({ ...target, url: flag ?? `${target.url}/prometheus` }, machine);
  const found = await queries.check();
  if (found === undefined) return queries;
  const text = `cannot query ${queries.url} (${found.problem}), so the source cannot be compared with the tenant's samples. Nothing was uploaded.
Pass a token with the scopes write and read. If --url serves no queries, pass the URL of Grafana's data source as --query-url.`;
  throw flag !== undefined || found.isPassing ? new CommandError(text) : new Refusal(text);
}

/** Several times faster than a schema for each point. */
function arePoints(list: unknown): boolean {
  return (
    Array.isArray(list) &&
    list.every((point) => typeof point?.[0] === "number" && typeof point[1] === "string")
  );
}

function numberOf(text: string): number {
  return Number(text.endsWith("Inf") ? `${text}inity` : text);
}

function isPassing({ status }: HttpAnswer): boolean {
  return status === 0 || status === 408 || status === 429 || status >= 500;
}

function problemOf(answer: HttpAnswer): QueryProblem {
  const body = FAILURE.safeParse(tryParseJson(answer.body)).data?.error ?? answer.body;
  return { problem: reasonOf({ ...answer, body }), isPassing: isPassing(answer) };
}

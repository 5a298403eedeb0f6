/** The Prometheus beside a sidecar, over HTTP. Methods reject with OpError "prometheus-unavailable" if it gives no answer that makes sense. */

import snappy from "snappyjs";
import { parse } from "yaml";
import * as z from "zod";
import { must } from "../base/assert.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import { sortInSteps } from "../base/sort-in-steps.ts";
import { compareText } from "../base/text-order.ts";
import { type SplitUrl, secretMask, splitUrl } from "../base/url-secrets.ts";
import { inSteps, perform, type RequestBudget, type Work } from "../base/work.ts";
import { withoutOwnLabels } from "../blocks/own-labels.ts";
import type { Labels } from "../model/labels.ts";
import type { Matcher } from "../model/matchers.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "../storage/encoded-series.ts";
import { type SeriesStore, withExternalLabels } from "../storage/external-labels.ts";
import type { LabelRecord } from "../storage/external-matchers.ts";
import type {
  LabelsRequest,
  MatchRequest,
  SelectRequest,
  SeriesRequest,
} from "../storage/queryable.ts";
import { onlyShard } from "../storage/series-shard.ts";
import type { HttpByteClient, HttpClient, HttpRequest } from "../sys/http-client.ts";
import {
  decodeReadAnswerInSteps,
  encodeReadRequest,
  READ_CONTENT_TYPE,
  type ReadSeries,
} from "../wire/remote-read.ts";
import { readSeriesSet } from "./read-series-set.ts";
import { readResponseList } from "./response-list.ts";
import {
  isClassicName,
  pathName,
  selectorOf,
  withNonEmptyMatcher,
  withoutAbsent,
} from "./selectors.ts";

export interface PrometheusOptions {
  readonly url: string;
  readonly timeoutMs: number;
}

interface Reader {
  readonly budget?: RequestBudget | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Some versions answer an empty list with null. */
const texts = z
  .array(z.string())
  .nullish()
  .transform((list) => list ?? []);
const labelSets = z.array(z.record(z.string(), z.string()));
const configText = z.object({ yaml: z.string() });

/** Prometheus' configuration, of which it has checked the rest. */
const configuration = z.object({
  global: z
    .object({ external_labels: z.record(z.string(), z.string()).nullish() })
    .nullish()
    .transform((global) => global?.external_labels ?? {}),
});

/** What proxies commonly allow for a request line. */
const GET_LENGTH_MAX = 8000;
/** A response, the objects that it is parsed into, and the result. */
const PARSED_BYTES_PER_BYTE = 5;
const STEP_TEXTS = 8192;

export class Prometheus implements SeriesStore {
  readonly #url: SplitUrl;
  readonly #timeoutMs: number;
  readonly #client: HttpClient & HttpByteClient;
  /** External labels that are empty or reserved. */
  #ignored: ReadonlyMap<string, string> = new Map();

  constructor({ url, timeoutMs }: PrometheusOptions, client: HttpClient & HttpByteClient) {
    this.#url = must(splitUrl(url), "the configuration has a valid URL");
    this.#timeoutMs = timeoutMs;
    this.#client = client;
  }

  /** As queries see them in its blocks. Remote read adds them to each series, and the other APIs do not. */
  async externalLabels(): Promise<Readonly<Record<string, string>>> {
    const all = await this.get("status/config", (data) => {
      // Without types: a replica named 1 is the text "1".
      const read: unknown = parse(configText.parse(data).yaml, { schema: "failsafe" });
      return configuration.parse(read ?? {}).global;
    });
    const labels = withoutOwnLabels(all);
    this.#ignored = new Map(Object.entries(all).filter(([name]) => !Object.hasOwn(labels, name)));
    return labels;
  }

  /** Its series with these external labels, even if it has just been given others. */
  under(labels: LabelRecord): SeriesStore {
    const store: SeriesStore = {
      select: (request) => this.select(request, labels),
      series: (request) => this.series(request),
      labelNames: (request) => this.labelNames(request),
      labelValues: (name, request) => this.labelValues(name, request),
    };
    return withExternalLabels(store, labels);
  }

  /**
   * The labels to take out of a remote read. If no series has an expected value, each has its own or the configuration has changed.
   * A new external value must not pass for the series' own, or queries would count the uploaded samples twice.
   */
  async #unwanted(
    answer: readonly ReadSeries[],
    expected: LabelRecord,
  ): Promise<ReadonlyMap<string, string>> {
    const isFound = ([name, value]: [string, string]): boolean =>
      answer.some(({ labels }) => labels.some((one) => one.name === name && one.value === value));
    if (answer.length === 0 || Object.entries(expected).every(isFound)) return this.#ignored;
    const current = Object.entries(await this.externalLabels());
    return new Map([
      ...this.#ignored,
      ...current.filter(([name, value]) => expected[name] !== value),
    ]);
  }

  async select(request: SelectRequest, expected: LabelRecord = {}): Promise<EncodedSeriesSet> {
    const { matchers, minTimeMs, maxTimeMs, limits, shard, signal, budget } = request;
    // Prometheus would take this matcher for satisfied by its external label.
    const isIgnored = ({ type, name, value }: Matcher): boolean =>
      type === "=" && value !== "" && this.#ignored.get(name) === value;
    if (matchers.some(isIgnored)) return emptySeriesSet();
    const question = { minTimeMs, maxTimeMs, matchers: withNonEmptyMatcher(matchers) };
    const response = await this.#answered("read", async (url): Promise<Uint8Array> => {
      const { status, contentType, body } = await this.#client.exchange({
        url: this.#withQuery(url),
        headers: {
          ...this.#url.headers,
          "content-type": "application/x-protobuf",
          "content-encoding": "snappy",
          "x-prometheus-remote-read-version": "0.1.0",
        },
        body: snappy.compress(encodeReadRequest(question)),
        timeoutMs: this.#timeoutMs,
        signal,
      });
      if (status !== 200) throw refused(status, new TextDecoder().decode(body));
      if (!contentType.startsWith(READ_CONTENT_TYPE)) {
        throw new Error("it does not stream chunks: Prometheus 2.13 or later is needed");
      }
      return body;
    });
    const frames = decodeReadAnswerInSteps(response);
    const answer = await this.#parsed("read", response.length, frames, request);
    const unwanted = await this.#unwanted(answer, expected);
    const set = await perform(readSeriesSet(answer, limits, unwanted), budget);
    return await perform(onlyShard(set, shard), budget);
  }

  async labelNames(request: LabelsRequest): Promise<string[]> {
    const asked = await this.#askable(request);
    if (asked === undefined) return [];
    return await this.#texts(`labels?${parametersOf(asked)}`, request);
  }

  async labelValues(name: string, request: LabelsRequest): Promise<string[]> {
    const asked = await this.#askable(request, name);
    if (asked === undefined) return [];
    const path = `label/${pathName(name)}/values?${parametersOf(asked)}`;
    return await this.#texts(path, request);
  }

  async series(request: SeriesRequest): Promise<EncodedSeriesSet> {
    const { matcherSets } = request;
    const sets = matcherSets.length === 0 ? [[]] : matcherSets;
    const asked = await this.#askable({ ...request, matcherSets: sets });
    if (asked === undefined) return emptySeriesSet();
    const path = `series?${parametersOf(asked)}`;
    const read = (part: unknown): ReadSeries[] =>
      labelSets.parse(part).map((labels) => ({ labels: sorted(labels), chunks: [] }));
    const found = await this.list(path, read, request);
    const limits = { seriesMax: request.seriesMax, chunksMax: 0, chunkBytesMax: 0 };
    return await perform(readSeriesSet(found, limits), request.budget);
  }

  async #texts(path: string, request: Reader): Promise<string[]> {
    const found = await this.list(path, (part) => texts.parse(part), request);
    return await perform(sortedTexts(found), request.budget);
  }

  /**
   * Prometheus 2 cannot parse a quoted name, and has no such labels. So these go only to a Prometheus that has them. Undefined: nothing
   * can match. `valuesOf`: the label whose values are wanted.
   */
  async #askable(request: MatchRequest, valuesOf = "__name__"): Promise<MatchRequest | undefined> {
    const names = [valuesOf, ...request.matcherSets.flat().map(({ name }) => name)];
    if (names.every(isClassicName)) return request;
    const present = new Set(await this.labelNames({ ...request, matcherSets: [], limit: 0 }));
    const isAbsent = (name: string): boolean => !isClassicName(name) && !present.has(name);
    const matcherSets = withoutAbsent(request.matcherSets, isAbsent);
    const isNothing = matcherSets.length === 0 && request.matcherSets.length > 0;
    return isNothing || isAbsent(valuesOf) ? undefined : { ...request, matcherSets };
  }

  /** `path` is relative to `/api/v1/`; `read` gets the `data` of the response. */
  async get<Answer>(path: string, read: (data: unknown) => Answer): Promise<Answer> {
    const text = await this.#text(path);
    return await this.#answered(path, async () =>
      read((JSON.parse(text) as { data?: unknown }).data),
    );
  }

  /** As `get`, for a list of any length: `read` gets a part of it at a time. */
  async list<Item>(
    path: string,
    read: (part: unknown) => readonly Item[],
    reader: Reader,
  ): Promise<Item[]> {
    const text = await this.#text(path);
    return await this.#parsed(path, text.length, readResponseList(text, read), reader);
  }

  async #parsed<Result>(
    path: string,
    sizeBytes: number,
    parse: Work<Result>,
    { budget, signal }: Reader,
  ): Promise<Result> {
    await budget?.reserve(PARSED_BYTES_PER_BYTE * sizeBytes);
    // A cancelled request says nothing about Prometheus.
    return await this.#answered(path, async () => await perform(parse, budget)).catch(
      (error: unknown) => Promise.reject((signal?.reason ?? error) as Error),
    );
  }

  async #text(path: string): Promise<string> {
    return await this.#answered(path, async (url) => {
      const request = requestFor(url);
      const { status, body } = await this.#client.request({
        ...request,
        url: this.#withQuery(request.url),
        headers: this.#url.headers,
        accept: "application/json",
        timeoutMs: this.#timeoutMs,
      });
      if (status === 414 || status === 431) {
        throw new OpError(
          "bad-request",
          `Prometheus refuses a URL of ${url.length} bytes; send shorter selectors`,
        );
      }
      if (status !== 200) throw refused(status, body);
      return body;
    });
  }

  /** The configured query may hold a token, so it is added last and appears in no message. */
  #withQuery(url: string): string {
    const { query } = this.#url;
    return query === "" ? url : `${url}${url.includes("?") ? "&" : "?"}${query}`;
  }

  async #answered<Answer>(path: string, ask: (url: string) => Promise<Answer>): Promise<Answer> {
    try {
      return await ask(`${this.#url.base}/api/v1/${path}`);
    } catch (cause) {
      if (cause instanceof OpError && cause.code === "bad-request") throw cause;
      const [endpoint] = path.split("?");
      // A proxy's error page may repeat the URL.
      const { query } = this.#url;
      const reason =
        query === "" ? errorMessage(cause) : errorMessage(cause).replaceAll(query, secretMask);
      throw new OpError(
        "prometheus-unavailable",
        `request to Prometheus failed at ${this.#url.base}/api/v1/${endpoint}: ${reason}`,
        {},
        query === "" ? { cause } : {},
      );
    }
  }
}

/** Long selectors go in a form, where Prometheus takes one: label values and metadata are GET only. */
function requestFor(url: string): Pick<HttpRequest, "method" | "url" | "encodedForm"> {
  const [base = url, query = ""] = url.split("?");
  if (url.length <= GET_LENGTH_MAX || /\/(?:values|metadata)$/.test(base))
    return { method: "GET", url };
  return { method: "POST", url: base, encodedForm: query };
}

function refused(status: number, body: string): Error {
  return new Error(`status ${status}: ${body.slice(0, 200)}`);
}

function parametersOf({ matcherSets, minTimeMs, maxTimeMs }: MatchRequest): string {
  const parameters = new URLSearchParams();
  for (const matchers of matcherSets) parameters.append("match[]", selectorOf(matchers));
  parameters.set("start", String(minTimeMs / 1000));
  // Later than every sample, and a time that Prometheus can read.
  parameters.set("end", String(Math.min(maxTimeMs, 8.64e15) / 1000));
  return parameters.toString();
}

function sorted(labels: Readonly<Record<string, string>>): Labels {
  return Object.entries(labels)
    .map(([name, value]) => ({ name, value }))
    .sort((left, right) => compareText(left.name, right.name));
}

/** Queriers merge lists without sorting them again. */
function* sortedTexts(list: readonly string[]): Work<string[]> {
  const all = yield* sortInSteps(list, compareText);
  const distinct: string[] = [];
  yield* inSteps(all.length, STEP_TEXTS, (from, to) => {
    for (let i = from; i < to; i++) if (all[i] !== all[i - 1]) distinct.push(all[i] as string);
  });
  return distinct;
}

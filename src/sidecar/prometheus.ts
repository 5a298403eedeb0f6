/** The Prometheus beside a sidecar, over HTTP. Methods reject with OpError "prometheus-unavailable" if it gives no answer that makes sense. */

import snappy from "snappyjs";
import { parse } from "yaml";
import { z } from "zod";
import { errorMessage, OpError } from "../base/errors.ts";
import { compareText } from "../base/text-order.ts";
import { finish } from "../base/work.ts";
import type { Labels } from "../model/labels.ts";
import { type EncodedSeriesSet, emptySeriesSet } from "../storage/encoded-series.ts";
import type { SeriesStore } from "../storage/external-labels.ts";
import type {
  LabelsRequest,
  MatchRequest,
  SelectRequest,
  SeriesRequest,
} from "../storage/queryable.ts";
import { onlyShard } from "../storage/series-shard.ts";
import type { HttpByteClient, HttpClient, HttpRequest } from "../sys/http-client.ts";
import {
  decodeReadAnswer,
  encodeReadRequest,
  READ_CONTENT_TYPE,
  type ReadSeries,
} from "../wire/remote-read.ts";
import { readSeriesSet } from "./read-series-set.ts";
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

export class Prometheus implements SeriesStore {
  readonly #url: string;
  readonly #timeoutMs: number;
  readonly #client: HttpClient & HttpByteClient;

  constructor({ url, timeoutMs }: PrometheusOptions, client: HttpClient & HttpByteClient) {
    this.#url = `${url.replace(/\/+$/, "")}/api/v1`;
    this.#timeoutMs = timeoutMs;
    this.#client = client;
  }

  /** The labels that it gives to all series that leave it, and to none that it answers with. */
  externalLabels(): Promise<Readonly<Record<string, string>>> {
    return this.get("status/config", (data) => {
      // Without types: a replica named 1 is the text "1".
      const read: unknown = parse(configText.parse(data).yaml, { schema: "failsafe" });
      return configuration.parse(read ?? {}).global;
    });
  }

  async select(request: SelectRequest): Promise<EncodedSeriesSet> {
    const { matchers, minTimeMs, maxTimeMs, limits, shard, signal } = request;
    const question = { minTimeMs, maxTimeMs, matchers: withNonEmptyMatcher(matchers) };
    const answer = await this.#answered("read", async (url): Promise<ReadSeries[]> => {
      const { status, contentType, body } = await this.#client.exchange({
        url,
        headers: {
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
      return decodeReadAnswer(body);
    });
    return finish(onlyShard(readSeriesSet(answer, limits), shard));
  }

  async labelNames(request: LabelsRequest): Promise<string[]> {
    const asked = await this.#askable(request);
    if (asked === undefined) return [];
    return await this.get(`labels?${parametersOf(asked)}`, (data) =>
      sortedTexts(texts.parse(data)),
    );
  }

  async labelValues(name: string, request: LabelsRequest): Promise<string[]> {
    const asked = await this.#askable(request, name);
    if (asked === undefined) return [];
    const path = `label/${pathName(name)}/values?${parametersOf(asked)}`;
    return await this.get(path, (data) => sortedTexts(texts.parse(data)));
  }

  async series(request: SeriesRequest): Promise<EncodedSeriesSet> {
    const { matcherSets } = request;
    const sets = matcherSets.length === 0 ? [[]] : matcherSets;
    const asked = await this.#askable({ ...request, matcherSets: sets });
    if (asked === undefined) return emptySeriesSet();
    const path = `series?${parametersOf(asked)}`;
    return await this.get(path, (data) => {
      const found = labelSets.parse(data).map((labels) => ({ labels: sorted(labels), chunks: [] }));
      return readSeriesSet(found, { seriesMax: request.seriesMax, chunksMax: 0, chunkBytesMax: 0 });
    });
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
    return await this.#answered(path, async (url) => {
      const { status, body } = await this.#client.request({
        ...requestFor(url),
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
      return read((JSON.parse(body) as { data?: unknown }).data);
    });
  }

  async #answered<Answer>(path: string, ask: (url: string) => Promise<Answer>): Promise<Answer> {
    try {
      return await ask(`${this.#url}/${path}`);
    } catch (cause) {
      if (cause instanceof OpError && cause.code === "bad-request") throw cause;
      const [endpoint] = path.split("?");
      throw new OpError(
        "prometheus-unavailable",
        `request to Prometheus failed at ${this.#url}/${endpoint}: ${errorMessage(cause)}`,
        {},
        { cause },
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
function sortedTexts(list: string[]): string[] {
  return list.sort(compareText).filter((text, i) => text !== list[i - 1]);
}

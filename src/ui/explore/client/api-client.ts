/** The Prometheus API of this server, as one tenant. */
import type { Answered, QueryAnswer, Result, SeriesExemplars } from "./answers.ts";
import { capped, GRAPH_CAP, isTruncation, TABLE_CAP, withLastStep } from "./results.ts";
import type { Statistics } from "./statistics.ts";
import { endsBetweenSteps, type QueryWindow } from "./time-range.ts";

/** Names and values offered at most: a tenant may have millions. */
const OFFERED_MAX = 10_000;

export interface Metadata {
  readonly type: string;
  readonly unit: string;
  readonly help: string;
}

export class ApiError extends Error {
  /** 0: nobody answered. */
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export class ApiClient {
  /** "/prometheus" */
  readonly path: string;
  readonly tenant: string;

  constructor(path: string, tenant: string) {
    this.path = path;
    this.tenant = tenant;
  }

  async queryAt(query: string, timeMs: number, signal: AbortSignal): Promise<Result> {
    const time = String(timeMs / 1000);
    const limit = String(TABLE_CAP.seriesMax);
    const parameters = { query, time, limit, stats: "all" };
    return capped(await this.#post("query", parameters, signal), TABLE_CAP);
  }

  /** With a point at the window's end, also if that is between two steps. */
  async queryRange(query: string, window: QueryWindow, signal: AbortSignal): Promise<Result> {
    const limit = String(GRAPH_CAP.seriesMax);
    const ask = (part: QueryWindow): Promise<Answered<QueryAnswer>> =>
      this.#post("query_range", { query, ...rangeParameters(part), limit, stats: "all" }, signal);
    const { endMs } = window;
    // A longer step would let align_queries_with_step move the last point.
    const [steps, last] = await Promise.all([
      ask(window),
      endsBetweenSteps(window) ? ask({ startMs: endMs, endMs, stepMs: 1 }) : undefined,
    ]);
    return capped(last === undefined ? steps : withLastStep(steps, last), GRAPH_CAP);
  }

  exemplars(
    query: string,
    { startMs, endMs }: QueryWindow,
    signal: AbortSignal,
  ): Promise<Answered<readonly SeriesExemplars[]>> {
    const parameters = { query, start: String(startMs / 1000), end: String(endMs / 1000) };
    return this.#post("query_exemplars", parameters, signal);
  }

  /** A request of the editor. Its selector is marked, because typing a metric's name is no use of it. */
  async completions(address: string, signal: AbortSignal | null): Promise<Response> {
    const url = new URL(address);
    url.searchParams.set("limit", String(OFFERED_MAX));
    const selector = url.searchParams.get("match[]");
    if (selector !== null) {
      const [, name = "", matchers = ""] = /^([^{]*)(?:\{(.*)\})?$/s.exec(selector) ?? [];
      url.searchParams.set("match[]", `${name}{__ignore_usage__="",${matchers}}`);
    }
    return await fetch(url, { headers: this.#headers(), signal });
  }

  /** What the range query costs without the results cache. */
  async measure(
    query: string,
    window: QueryWindow,
    signal: AbortSignal,
  ): Promise<Answered<Statistics>> {
    const body = new URLSearchParams({
      query,
      ...rangeParameters(window),
      limit: "1",
      stats: "all",
    });
    const init = { method: "POST", body, signal };
    const {
      data,
      warnings = [],
      infos = [],
    } = await this.#ask<QueryAnswer>("query_range", init, {
      "Cache-Control": "no-store",
    });
    return {
      data: data.stats ?? {},
      warnings: warnings.filter((text) => !isTruncation(text)),
      infos,
    };
  }

  async metadata(metric: string): Promise<Metadata | undefined> {
    const path = `metadata?${new URLSearchParams({ metric, limit_per_metric: "1" })}`;
    const { data } = await this.#ask<Record<string, readonly Metadata[]>>(path, {});
    return Object.values(data)[0]?.[0];
  }

  /** How the server would run the range query; undefined if it cannot say. */
  async explain(
    query: string,
    window: QueryWindow,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const parameters = { query, ...rangeParameters(window) };
    try {
      const { data } = await this.#post<{ text: string }>("explain", parameters, signal);
      return data.text;
    } catch (error) {
      if (error instanceof ApiError && error.status === 404) return undefined;
      throw error;
    }
  }

  /** The query, laid out. */
  async format(query: string): Promise<string> {
    const { data } = await this.#post<string>("format_query", { query });
    return data;
  }

  /** Some names of metrics, in order. */
  async metricNames(countMax: number, signal: AbortSignal): Promise<readonly string[]> {
    const path = `label/__name__/values?limit=${countMax}`;
    const { data } = await this.#ask<readonly string[]>(path, { signal });
    return data;
  }

  /** The server judges the tenant's name, if a header can carry it there. */
  #headers(): Record<string, string> {
    const [character] = /[^ -~]/u.exec(this.tenant) ?? [];
    if (character === undefined) return this.tenant === "" ? {} : { "X-Scope-OrgID": this.tenant };
    throw new Error(
      `The tenant "${this.tenant}" contains ${JSON.stringify(character)}. Allowed are a to z, A to Z, digits and !-_.*'()`,
    );
  }

  #post<Data>(
    path: string,
    parameters: Readonly<Record<string, string>>,
    signal: AbortSignal | null = null,
  ): Promise<Answered<Data>> {
    return this.#ask(path, { method: "POST", body: new URLSearchParams(parameters), signal });
  }

  async #ask<Data>(
    path: string,
    init: RequestInit,
    more: Readonly<Record<string, string>> = {},
  ): Promise<Answered<Data>> {
    const headers = { ...this.#headers(), ...more };
    const answer = await fetch(`${this.path}/api/v1/${path}`, { ...init, headers }).catch(
      (error: unknown) => {
        if (init.signal?.aborted === true) throw error;
        throw new ApiError(0, "The server is not responding.");
      },
    );
    const text = await answer.text();
    const body = jsonOf(text);
    if (answer.ok && body !== undefined) return body as Answered<Data>;
    throw new ApiError(answer.status, body?.error ?? (text.trim() || answer.statusText));
  }
}

function rangeParameters({ startMs, endMs, stepMs }: QueryWindow): Record<string, string> {
  return {
    start: String(startMs / 1000),
    end: String(endMs / 1000),
    step: String(stepMs / 1000),
  };
}

/** Undefined if a proxy, say, answered with something else. */
function jsonOf(text: string): { readonly error?: string } | undefined {
  try {
    return JSON.parse(text) as { readonly error?: string };
  } catch {
    return undefined;
  }
}

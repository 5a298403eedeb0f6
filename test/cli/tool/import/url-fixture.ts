/** A server with remote read and VictoriaMetrics' export, in front of a Rig's own. */
import snappy from "snappyjs";
import { compileMatcher } from "../../../../src/model/compiled-matcher.ts";
import type { Matcher } from "../../../../src/model/matchers.ts";
import { runReadJob } from "../../../../src/querier/remote-read/read-job.ts";
import type { HttpAnswer, HttpRequest } from "../../../../src/sys/http-client.ts";
import { decodeReadRequest, type ReadQuestion } from "../../../../src/wire/remote-read.ts";
import { type AnySample, mixedChunks } from "../../../testkit/encoded-series.ts";
import { readSeriesSet } from "../../../testkit/read-series-set.ts";
import { seriesSet } from "../../../testkit/series-set.ts";
import { Rig } from "./fixture.ts";

export const SOURCE = "http://source:9090";

export type SourceSeries = readonly [Record<string, string>, readonly AnySample[]];

export class UrlRig extends Rig {
  series: readonly SourceSeries[] = [];
  format: "chunks" | "samples" = "chunks";
  warnings: string[] = [];
  /** Servers such as Mimir send the whole chunks that touch the range. */
  clips = true;
  readonly requests: HttpRequest[] = [];
  readonly questions: ReadQuestion[] = [];
  refuse: (question: ReadQuestion, found: readonly SourceSeries[]) => HttpAnswer | undefined = () =>
    undefined;
  /** Changes the body of a response that has series. */
  damage: (body: Buffer) => Buffer = (body) => body;

  constructor(...limits: ConstructorParameters<typeof Rig>) {
    super(...limits);
    this.proxy = (request, pass) =>
      request.url.startsWith(SOURCE) ? this.#serve(request) : pass();
  }

  get expected() {
    return readSeriesSet(setOf(this.series));
  }

  async #serve(request: HttpRequest): Promise<HttpAnswer> {
    this.requests.push(request);
    const { pathname, searchParams } = new URL(request.url);
    const json = (data: unknown) => ({
      status: 200,
      body: JSON.stringify({ data, warnings: this.warnings }),
    });
    if (pathname === "/api/v1/label/__name__/values") {
      const [minTimeMs = 0, maxTimeMs = 0] = ["start", "end"].map(
        (name) => 1000 * Number(searchParams.get(name)),
      );
      const found = this.#select({ minTimeMs, maxTimeMs, matchers: [] });
      // As a label API with a limit would, it leaves names out.
      return json(
        found.map(([labels]) => labels["__name__"]).filter((name) => name !== "unlisted"),
      );
    }
    const form = request.form ?? {};
    const maxTimeMs = Date.parse(form["end"] ?? form["time"] ?? "");
    if (pathname === "/api/v1/query") {
      const minTimeMs = maxTimeMs + 1 - Number(/(\d+)ms/.exec(form["query"] ?? "")?.[1]);
      const all = this.#select({ minTimeMs, maxTimeMs, matchers: [] }).flatMap(([, own]) => own);
      const count = all.filter(([, value]) => value !== "stale").length;
      return json({ result: count === 0 ? [] : [{ value: [0, String(count)] }] });
    }
    if (pathname === "/api/v1/export") {
      const found = this.#select({
        minTimeMs: Date.parse(form["start"]!),
        maxTimeMs,
        matchers: [],
      });
      const lines = found.map(([metric, own]) => {
        const values = own.map(([, value]) =>
          value === "stale" ? null : Number.isFinite(value) ? value : String(value as number),
        );
        return `${JSON.stringify({ metric, values, timestamps: own.map(([timeMs]) => timeMs) })}\n`;
      });
      return await this.#stream(request, Buffer.from(lines.join("")), "", found);
    }
    if (pathname !== "/api/v1/read") return { status: 404, body: "404 page not found" };
    const { questions } = decodeReadRequest(snappy.uncompress(request.bytes!));
    const found = this.#select(questions[0]!);
    this.questions.push(questions[0]!);
    const refusal = this.refuse(questions[0]!, found);
    if (refusal !== undefined) return refusal;
    const parts = questions.map((question) => ({
      set: setOf(this.#select(question, this.clips)),
      minTimeMs: -Infinity,
      maxTimeMs: Infinity,
    }));
    const result = runReadJob({ kind: "remote-read", format: this.format, parts, samplesMax: 1e6 });
    if (!result.ok) throw new Error(result.message);
    const type = `application/x-${this.format === "chunks" ? "streamed-" : ""}protobuf`;
    return await this.#stream(request, Buffer.from(result.bytes), type, found);
  }

  async #stream(request: HttpRequest, whole: Buffer, type: string, found: readonly SourceSeries[]) {
    const body = found.length > 0 ? this.damage(whole) : whole;
    async function* pieces() {
      for (let at = 0; at < body.length; at += 97) yield body.subarray(at, at + 97);
    }
    await request.consume?.(pieces(), type);
    return { status: 200, body: "" };
  }

  #select({ minTimeMs, maxTimeMs, matchers }: ReadQuestion, clips = true): SourceSeries[] {
    const matches = (labels: Record<string, string>, matcher: Matcher) =>
      compileMatcher(matcher).matches(labels[matcher.name] ?? "");
    return this.series.flatMap(([labels, all]): SourceSeries[] => {
      const own = all.filter(([timeMs]) => timeMs >= minTimeMs && timeMs <= maxTimeMs);
      const isFound = own.length > 0 && matchers.every((matcher) => matches(labels, matcher));
      return isFound ? [[labels, clips ? own : all]] : [];
    });
  }
}

function setOf(series: readonly SourceSeries[]) {
  return seriesSet(series.map(([labels, samples]) => ({ labels, chunks: mixedChunks(samples) })));
}

/** PromQL scripts (test/promql/script.ts) over HTTP: `load` by remote write, `eval` by the query API, a tenant for each `clear`. */

import assert from "node:assert/strict";
import { STALE_MARKER } from "../../test/promql/generator/data-set.ts";
import type { Command, EvalCommand, LabelMap } from "../../test/promql/script.ts";
import {
  type Answer,
  answerProblem,
  inRange,
  labelText,
  type Question,
  rangeProblem,
} from "../../test/promql/script-runner.ts";
import type { AnySample } from "../../test/testkit/encoded-series.ts";
import { sampleColumns } from "../../test/testkit/histograms.ts";
import type { Muninn } from "./muninn.ts";
import type { Series } from "./remote-write.ts";

type LoadCommand = Extract<Command, { kind: "load" }>;

/** Staleness markers are sent as floats, as Prometheus sends those of a scrape. */
export function writtenSeries(labels: LabelMap, all: readonly AnySample[]): Series {
  const samples = all.flatMap(([timestampMs, value]) =>
    typeof value === "object"
      ? []
      : [{ timestampMs, value: value === "stale" ? STALE_MARKER : value }],
  );
  const histograms = all.flatMap(([timeMs, value]) =>
    typeof value === "object" ? [sampleColumns([[timeMs, value]]).histograms.bytes] : [],
  );
  return {
    labels: Object.entries(labels).sort(([a], [b]) => (a < b ? -1 : 1)),
    samples,
    histograms,
  };
}

export class ScriptClient {
  readonly #muninn: Muninn;
  readonly #name: string;
  #tenants = 0;

  /** `name` begins the names of its tenants. */
  constructor(muninn: Muninn, name: string) {
    this.#muninn = muninn;
    this.#name = name;
  }

  get #tenant(): string {
    return `${this.#name}-${this.#tenants}`;
  }

  /** What is wrong, by eval; `isLeftOut` ones are not asked. */
  async run(
    commands: readonly Command[],
    isLeftOut: (command: EvalCommand) => boolean,
  ): Promise<{ readonly evals: number; readonly problems: readonly string[] }> {
    const problems: string[] = [];
    let evals = 0;
    for (const command of commands) {
      if (command.kind === "clear") this.#tenants++;
      else if (command.kind === "load") await this.#load(command);
      else if (!isLeftOut(command)) {
        evals++;
        const problem = await this.#eval(command);
        if (problem !== undefined) {
          problems.push(`line ${command.line}: ${command.expr}\n    ${problem}`);
        }
      }
    }
    return { evals, problems };
  }

  async #load({ gapMs, series }: LoadCommand): Promise<void> {
    // A series that comes twice in one load: the later one counts.
    const last = new Map(series.map((one) => [labelText(one.labels), one]));
    const filled = [...last.values()].flatMap(({ labels, values }) => {
      const samples = values.flatMap((value, i) =>
        value === undefined ? [] : [[i * gapMs, value] as const],
      );
      return samples.length === 0 ? [] : [writtenSeries(labels, samples)];
    });
    if (filled.length === 0) return;
    const answer = await this.#muninn.push(this.#tenant, filled);
    assert.equal(answer.status, 200, answer.body);
  }

  async #eval(command: EvalCommand): Promise<string | undefined> {
    const answer = await this.#ask(command);
    const problem = answerProblem(command, answer);
    const question = inRange(command, answer);
    if (problem !== undefined || question === undefined) return problem;
    return rangeProblem(command, await this.#ask(question));
  }

  async #ask({ expr: query, startMs, endMs, stepMs }: Question): Promise<Answer | Error> {
    const [start, end, step] = [startMs, endMs, stepMs].map((ms) => String(ms / 1000));
    const isInstant = stepMs === 0;
    const parameters = isInstant
      ? { query, time: start! }
      : { query, start: start!, end: end!, step: step! };
    const answer = await this.#muninn.request(
      `/prometheus/api/v1/${isInstant ? "query" : "query_range"}`,
      {
        method: "POST",
        tenant: this.#tenant,
        headers: { "content-type": "application/x-www-form-urlencoded" },
        body: new URLSearchParams(parameters).toString(),
      },
    );
    const body = JSON.parse(answer.body) as {
      data?: Answer["data"];
      error?: string;
      warnings?: string[];
      infos?: string[];
    };
    if (body.data === undefined) {
      return new Error((body.error ?? "").replace(/^invalid parameter "query": /, ""));
    }
    const { warnings = [], infos = [] } = body;
    return { data: body.data, warnings, infos };
  }
}

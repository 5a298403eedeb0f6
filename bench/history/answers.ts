/** Prometheus' results are the reference. They are kept with the data, so that a run without Prometheus is checked too. */
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { difference } from "../../e2e/harness/query.ts";
import { summaryOf } from "../programs/answers.ts";
import { MUNINN, PROMETHEUS } from "../servers/kinds.ts";
import type { ServerKind } from "../servers/server.ts";
import { resultOf } from "./measure.ts";
import type { Store } from "./store.ts";

/** Sums are taken in another order. */
const TOLERANCE = 1e-9;
/** VictoriaMetrics has functions of its own, and release 0.4.0 approximates. This only shows that they did the work. */
const SUM_TOLERANCE = 0.1;

export class Answers {
  readonly #folder: string;
  readonly #faults: string[] = [];

  constructor(store: Store) {
    this.#folder = join(store.folder, "answers");
    mkdirSync(this.#folder, { recursive: true });
  }

  check({ name }: ServerKind, id: string, path: string, answer: Buffer): void {
    const file = join(this.#folder, createHash("sha256").update(path).digest("hex"));
    if (name === PROMETHEUS.name) {
      writeFileSync(`${file}.${process.pid}`, answer);
      renameSync(`${file}.${process.pid}`, file);
    }
    const fault = faultOf(name, answer, existsSync(file) ? readFileSync(file) : undefined);
    if (!existsSync(file)) console.log(`${id}: ${name}: not compared, for lack of Prometheus`);
    if (fault === undefined) return;
    this.#faults.push(`${id}: ${name}: ${fault}`);
    console.log(`WRONG: ${this.#faults.at(-1)}`);
  }

  /** At the end, so that one wrong result does not hide the other figures. */
  assertRight(): void {
    if (this.#faults.length === 0) return;
    throw new Error(`results differ from Prometheus':\n${this.#faults.join("\n")}`);
  }
}

function faultOf(server: string, answer: Buffer, reference?: Buffer): string | undefined {
  const found = resultOf(answer);
  const { points, sum } = summaryOf(found);
  if (points === 0) return "the result is empty";
  if (reference === undefined) return undefined;
  const expected = resultOf(reference);
  if (server === MUNINN.name) return difference(found, expected, TOLERANCE);
  const expectedSum = summaryOf(expected).sum;
  const isClose = Math.abs(sum - expectedSum) <= SUM_TOLERANCE * Math.abs(expectedSum);
  return isClose ? undefined : `the values add up to ${sum}, not ${expectedSum}`;
}

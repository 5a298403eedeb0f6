/** Random and damaged alert templates. Each gives a bounded text or a template error, never a crash. */
import assert from "node:assert/strict";
import { SeededRandom } from "../../src/base/random.ts";
import { TEXT_LENGTH_MAX } from "../../src/ruler/template/budget.ts";
import { compileTemplate, templateProblem } from "../../src/ruler/template/template.ts";
import { ALERT_NAME, CONTEXT } from "../ruler/template/context.ts";
import recorded from "../ruler/template/recorded.json" with { type: "json" };
import { Chance } from "./chance.ts";
import type { FuzzTarget, FuzzVerdict } from "./target.ts";
import { randomTemplate } from "./template-generate.ts";

const TELLING_BYTES = [...Buffer.from('{}()|$.-"`%[* 09')];
const SAMPLES = Object.keys(recorded);

export class TemplateTarget implements FuzzTarget {
  readonly #seed: number;

  constructor(seed: number) {
    this.#seed = seed;
  }

  async run(index: number): Promise<FuzzVerdict> {
    const chance = new Chance(new SeededRandom(this.#seed + index), TELLING_BYTES);
    let source = chance.below(3) === 0 ? chance.pick(SAMPLES) : randomTemplate(chance);
    if (chance.below(2) === 0) source = Buffer.from(chance.mutate(Buffer.from(source))).toString();
    const problem = templateProblem(ALERT_NAME, source);
    const { text, error } = await compileTemplate(ALERT_NAME, source).expand(CONTEXT);
    assert.ok(text.length <= TEXT_LENGTH_MAX && text.isWellFormed(), source);
    assert.equal(error?.startsWith("error parsing") ?? false, problem !== undefined, source);
    if (error === undefined) return "accepted";
    // Only a TemplateError gets a place.
    assert.match(error, /^error \w+ template __alert_A: template: __alert_A:\d+:/, source + error);
    return "refused";
  }
}

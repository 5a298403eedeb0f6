/** Seeded queries that programs cover, over the metrics `m_total`, `gauge` and `h_bucket` with the labels `job`, `env` and `le`. */
import type { Dice } from "../../sim/dice.ts";

const MATCHERS = ["", "", 'job="a"', 'job=~"a|b"', 'env!="e1"', 'le="1"', 'job="b",le!="1"'];
const GROUPINGS = ["", "by (job)", "by (le, env)", "by (job, le)", "without (le)", "by (__name__)"];
const FOLDS = ["sum", "sum", "avg", "min", "max", "count", "group", "stddev", "stdvar"];
const OPERATORS = ["+", "-", "*", "/", "==", "!=", ">", "<", ">=", "<=", "> bool", "== bool"];
const MATCHINGS = ["", "", "on (job)", "ignoring (le)", "on (job, le)"];
const SCALARS = ["0", "2", "-0.5", "NaN", "time()", "(1 - time() / 1e9)", "(time() > bool 1300)"];
const WINDOWS = [
  ..."rate rate increase irate delta changes deriv".split(" "),
  ..."sum avg max count last stddev".split(" ").map((name) => `${name}_over_time`),
];

export function programmableQuery(dice: Dice, depth = dice.between(0, 3)): string {
  const inner = (): string => programmableQuery(dice, dice.between(0, depth - 1));
  const fold = (input: string, grouping = dice.oneOf(GROUPINGS)): string =>
    `${dice.oneOf(FOLDS)} ${grouping} (${input})`;
  if (depth === 0) return read(dice);
  return dice.oneOf([
    () => fold(inner()),
    () => fold(inner()),
    () => `(${inner()}) ${dice.oneOf(OPERATORS)} ${dice.oneOf(SCALARS)}`,
    () => `${dice.oneOf(SCALARS)} ${dice.oneOf(OPERATORS)} (${inner()})`,
    () => `(${inner()}) ${dice.oneOf(OPERATORS)} ${dice.oneOf(MATCHINGS)} (${inner()})`,
    () => `(${inner()}) ${dice.oneOf(OPERATORS)} on (job) group_left ${fold(inner(), "by (job)")}`,
    () =>
      `${fold(inner(), "by (le)")} ${dice.oneOf(OPERATORS)} on (le) group_right () (${inner()})`,
    () =>
      `(${inner()}) ${dice.oneOf(["and", "or", "unless"])} ${dice.oneOf(MATCHINGS)} (${inner()})`,
    () => `(${inner()}) or vector(0)`,
    () => `-(${inner()})`,
    () => `histogram_quantile(${dice.oneOf([0, 0.5, 0.99])}, ${inner()})`,
    () => `histogram_quantile(0.9, sum by (le, env) (rate(h_bucket[3m])))`,
    () =>
      `${dice.oneOf(["topk", "bottomk"])} ${dice.oneOf(["", "", "by (job)"])} (${dice.oneOf([1, 3, 14])}, ${inner()})`,
  ])();
}

function read(dice: Dice): string {
  const name = dice.oneOf(["m_total", "gauge", "h_bucket", "m_total", "gauge", "h_bucket", ""]);
  const selector = `${name}{${name === "" ? '__name__=~"gauge|m_total"' : dice.oneOf(MATCHERS)}}`;
  const offset = dice.oneOf(["", "", "", " offset 2m", " offset -1m", " offset 12m"]);
  const range = `${selector}[${dice.oneOf(["1m", "5m", "17m"])}]${offset}`;
  if (dice.chance(0.05)) return `quantile_over_time(0.7, ${range})`;
  if (dice.chance(0.05)) return `predict_linear(${range}, 60)`;
  return dice.chance(0.5) ? selector + offset : `${dice.oneOf(WINDOWS)}(${range})`;
}

import { type Report, runLife } from "./run.ts";
import type { Life, Step } from "./steps.ts";

/** A shorter and plainer life that fails in the same way. */
export async function shrink(life: Life, report: Report): Promise<[Life, Report]> {
  const candidate = (await firstFailing(simplerLives(life), report.failure?.kind)) ?? undefined;
  return candidate === undefined ? [life, report] : await shrink(...candidate);
}

async function firstFailing(lives: Iterable<Life>, kind: string | undefined) {
  for (const life of lives) {
    const report = await runLife(life);
    if (report.failure === undefined || report.failure.kind !== kind) continue;
    const steps = life.steps.slice(0, report.failure.step + 1);
    return [{ ...life, steps }, report] as [Life, Report];
  }
  return undefined;
}

function* simplerLives(life: Life): Generator<Life> {
  const { steps } = life;
  for (let size = Math.ceil(steps.length / 3); size > 0; size >>= 1) {
    for (let end = steps.length; end > 0; end -= size) {
      const from = Math.max(0, end - size);
      yield { ...life, steps: steps.toSpliced(from, end - from) };
    }
  }
  yield* without(life, ["settings", "isAuto", "hasEnabledList", "isAwake"]);
  for (const [at, step] of steps.entries()) {
    const optional = ["interruption", "afterHours", "on", "site", "source", "sharesSources"];
    for (const plainer of without<Step>(step, [...optional, "ulidAheadHours"])) {
      yield { ...life, steps: steps.with(at, plainer) };
    }
  }
}

function* without<Item extends object>(item: Item, names: readonly string[]): Generator<Item> {
  for (const name of names.filter((one) => one in item)) {
    yield Object.fromEntries(Object.entries(item).filter(([other]) => other !== name)) as Item;
  }
}

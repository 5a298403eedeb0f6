/** Series with what makes downsampling hard: short lives, gaps, resets, staleness, bursts and odd values. */
import type { Random } from "../../../src/base/random.ts";
import type { Sample } from "../../tsdb/downsample/fixtures.ts";
import { HOUR, MINUTE } from "../downsampled-fixture.ts";

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.uint32() % choices.length] as T;
}

/** Each kind of trouble is present with probability `trouble`. */
export function generatedSeries(
  random: Random,
  fromMs: number,
  toMs: number,
  trouble: number,
): Sample[] {
  const chance = (probability: number): boolean => random.float() < probability;
  const maybe = (value: number): number => (chance(trouble) ? value : 0);
  const intervalMs = pick(random, [MINUTE, MINUTE, 2 * MINUTE, 97_000, 5 * MINUTE]);
  const jitterMs = maybe(pick(random, [5, 20_000]));
  const [misses, gaps, resets, bursts] = [maybe(0.05), maybe(0.004), maybe(0.01), maybe(0.01)];
  const hourlySpikes = maybe(0.3);
  const oddValues = maybe(maybe(0.01));
  const odd = pick(random, [Number.NaN, Number.NaN, Infinity, -Infinity, -5, 1e18, 1e308]);
  const scale = pick(random, [1, 1, 0.1]);
  const idle = maybe(pick(random, [0.99, 1]));
  const fall = maybe(maybe(12));
  const birthMs = fromMs + maybe(Math.floor((random.float() * (toMs - fromMs)) / MINUTE) * MINUTE);
  const lifeMs = maybe(pick(random, [1, 10 * MINUTE, 3 * HOUR, 20 * HOUR])) || Infinity;
  const samples: Sample[] = [];
  let total = pick(random, [0, 1e6]);
  for (
    let dueMs = birthMs + pick(random, [0, 1, 3141, 59_999]);
    dueMs + jitterMs < toMs;
    dueMs += intervalMs
  ) {
    const timeMs = dueMs + Math.floor(random.float() * jitterMs);
    if (dueMs > birthMs + lifeMs) return [...samples, [timeMs, "stale"]];
    if (chance(gaps)) {
      if (chance(0.5)) samples.push([timeMs, "stale"]);
      dueMs += intervalMs * pick(random, [2, 20, 400]);
      continue;
    }
    const isNearHour = (timeMs + 2 * intervalMs) % HOUR < 4 * intervalMs;
    if (!chance(idle)) total += scale * (8 + (random.uint32() % 5) - fall);
    if (chance(bursts) || (isNearHour && chance(hourlySpikes)))
      total += pick(random, [30, 200, 5000]);
    if (chance(resets)) total = 0;
    if (!chance(misses)) samples.push([timeMs, chance(oddValues) ? odd : total]);
  }
  return samples;
}

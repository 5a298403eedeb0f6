/** Runs a scenario on real rulers, whose queries read what senders and rules have stored. */
import { OpError } from "../../../src/base/errors.ts";
import type { Sample } from "../../../src/promql/engine/result-vector.ts";
import { sample, secondOf, UNAVAILABLE, World } from "../fixture.ts";
import { backlogOf, CRAWL, END, type Faults, type Outage, type Setup } from "./scenario.ts";

const LOOKBACK = 300;

function script(world: World, { series, range }: Setup, { outages }: Faults): void {
  const now = (): number => secondOf(world.clock.nowMs());
  const raw = (at: number): Sample[] => {
    const held = outages.map(backlogOf).find((one) => one && one.from <= now() && now() < one.to);
    const last = Math.min(at, held?.from ?? at);
    if (at - last >= range) return [];
    return [...series].flatMap(([i, { from, to }]) =>
      from <= last && last < to ? sample({ i }) : [],
    );
  };
  const recorded = (name: string) => (at: number) =>
    [...series.keys()].flatMap((i) => {
      const samples = [...(world.written.get(`${name}{i="${i}"}`) ?? [])];
      const [second = -Infinity, value] = samples.findLast(([one]) => one <= at) ?? [];
      return at - second < LOOKBACK && value !== "stale" ? sample({ i }) : [];
    });
  const queries = { raw, "raw + 0": raw, r: recorded("r"), m: recorded("m") };
  for (const [query, read] of Object.entries(queries)) {
    world.scripts.set(query, async (at) => {
      if (world.unwritable.has(world.queries.at(-1)?.by ?? "")) throw UNAVAILABLE;
      const outage = outages.find(({ from, to }) => from <= now() && now() < to);
      const { kind, from = 0, to = 0 } = outage ?? {};
      const isInput = query === "raw + 0";
      const isEarly = now() < (from + to) / 2;
      if (kind === "reads" || (kind === "both" && isEarly) || (kind === "input" && isInput)) {
        throw UNAVAILABLE;
      }
      if (kind === "timeout" && isInput) throw new OpError("timeout", "query timed out");
      const inputMs = kind === "crawl" ? CRAWL * 1000 : kind === "slow" ? 20_000 : 100;
      const delayMs = isInput ? inputMs : kind === "slow" ? 3_000 : 0;
      if (delayMs > 0) await new Promise<void>((done) => world.clock.after(delayMs, done));
      return read(at);
    });
  }
}

export async function run(setup: Setup, faults: Faults): Promise<World> {
  const world = new World();
  world.dropsOutOfOrder = true;
  script(world, setup, faults);
  for (const { alert } of setup.groups.flatMap(({ rules }) => rules)) {
    if (alert !== undefined)
      world.scriptForState(
        String(alert),
        [...setup.series.keys()].map((i) => ({ i })),
      );
  }
  const now = (): number => secondOf(world.clock.nowMs());
  for (const { from, to, prefix } of faults.unreadable) {
    world.failState(() => from <= now() && now() < to, prefix);
  }
  const start = (id: string) => world.start(id, { maxCatchUpMs: setup.maxCatchUp * 1000 });
  const put = async (note: string): Promise<void> => {
    for (const { name, rules, more } of setup.groups) {
      const edited = rules.map((one) => ("alert" in one ? { ...one, annotations: { note } } : one));
      await world.put(edited, { name, ...more });
    }
  };
  const steps: [second: number, act: () => unknown][] = [];
  const addOutage = ({ kind, from, to }: Outage): void => {
    if (kind === "writes" || kind === "both") {
      steps.push([from, () => (world.writeFault = UNAVAILABLE)]);
      steps.push([to, () => (world.writeFault = undefined)]);
    }
    for (const id of kind === "down" ? faults.rulers : []) {
      steps.push([from, () => world.kill(id)], [to, () => start(id)]);
    }
  };
  for (const outage of faults.outages) addOutage(outage);
  for (const { kind, from, to, ruler } of faults.events) {
    if (kind === "edit") steps.push([from, () => put(String(from))]);
    else if (kind === "two owners") {
      steps.push([from, () => world.views.set(ruler, [ruler])], [to, () => world.views.clear()]);
    } else if (kind === "cut off") {
      const others = faults.rulers.filter((id) => id !== ruler);
      const cut = (): void => {
        for (const id of faults.rulers) world.views.set(id, id === ruler ? [id] : others);
        world.unwritable.add(ruler);
      };
      steps.push(
        [from, cut],
        [to, () => world.views.clear()],
        [to, () => world.unwritable.clear()],
      );
    } else {
      // A stop waits for queries, which wait for the clock.
      const stop = () => void world.processes.get(ruler)?.ruler.stop();
      steps.push([from, kind === "kill" ? () => world.kill(ruler) : stop]);
      steps.push([to, () => world.live.delete(ruler)]);
      steps.push([to + (from % 2) * 20, () => start(ruler)]);
    }
  }
  for (const id of faults.rulers) await start(id);
  await put("first");
  for (const [second, act] of steps.sort(([a], [b]) => a - b)) {
    await world.until(second);
    await act();
  }
  await world.until(END);
  return world;
}

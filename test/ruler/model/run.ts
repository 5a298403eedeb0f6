/** Runs a scenario on real rulers, whose queries read what senders and rules have stored. */
import { every } from "../../../src/base/clock.ts";
import { OpError } from "../../../src/base/errors.ts";
import type { Sample } from "../../../src/promql/engine/result-vector.ts";
import { sample, secondOf, UNAVAILABLE, World } from "../fixture.ts";
import { backlogOf, END, type Fault, type Faults, type Operation, type Setup } from "./scenario.ts";

const LOOKBACK = 300;

/** Returns the time from which senders still hold their samples, if they do. */
function heldFrom(faults: readonly Fault[], now: number): number | undefined {
  return faults.map(backlogOf).find((one) => one && one.from <= now && now < one.to)?.from;
}

function script(world: World, { series, range }: Setup, { faults }: Faults): void {
  const now = (): number => secondOf(world.clock.nowMs());
  const raw = (at: number): Sample[] => {
    const last = Math.min(at, heldFrom(faults, now()) ?? at);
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
      const kind = faults.find(({ from, to }) => from <= now() && now() < to)?.kind;
      const isInput = query === "raw + 0";
      if (kind === "input" && isInput) throw UNAVAILABLE;
      if (kind === "timeout" && isInput) throw new OpError("timeout", "query timed out");
      const delayMs = (kind === "slow" ? [3_000, 20_000] : [0, 100])[Number(isInput)] ?? 0;
      if (delayMs > 0) await new Promise<void>((done) => world.clock.after(delayMs, done));
      return read(at);
    });
  }
}

export async function run(setup: Setup, faults: Faults): Promise<World> {
  const world = new World();
  world.dropsOutOfOrder = true;
  script(world, setup, faults);
  world.readsForState = true;
  const now = (): number => secondOf(world.clock.nowMs());
  const isIn = (...kinds: string[]): Fault | undefined =>
    faults.faults.find(({ kind, from, to }) => kinds.includes(kind) && from <= now() && now() < to);
  world.failState(() => isIn("bucket") !== undefined);
  world.isUnreadable = (id) =>
    isIn("ingesters", "reads") !== undefined || isIn("cut off")?.ruler === id;
  const start = (id: string) => world.start(id, { maxCatchUpMs: setup.maxCatchUp * 1000 });
  const put = async (note: string): Promise<void> => {
    for (const { name, rules, more } of setup.groups) {
      const edited = rules.map((one) => ("alert" in one ? { ...one, annotations: { note } } : one));
      await world.put(edited, { name, ...more });
    }
  };
  const steps: [second: number, act: () => unknown][] = [];
  const add = ({ kind, from, to, ruler }: Fault | Operation): void => {
    const others = faults.rulers.filter((id) => id !== ruler);
    const during = (begin: () => unknown, end: () => unknown): unknown =>
      steps.push([from, begin], [to, end]);
    if (kind === "ingesters" || kind === "disk" || kind === "writes")
      during(
        () => (world.writeFault = UNAVAILABLE),
        () => (world.writeFault = undefined),
      );
    // Gossip takes a while.
    if ((kind === "ingesters" || kind === "disk") && to - from > 10)
      steps.push(
        [from + 10, () => (world.hasQuorum = false)],
        [to, () => (world.hasQuorum = true)],
      );
    for (const id of kind === "down" ? faults.rulers : [])
      during(
        () => world.kill(id),
        () => start(id),
      );
    if (kind === "edit") steps.push([from, () => put(String(from))]);
    if (kind === "two owners")
      during(
        () => world.views.set(ruler, [ruler]),
        () => world.views.clear(),
      );
    if (kind === "cut off") {
      const cut = (): void => {
        for (const id of faults.rulers) world.views.set(id, id === ruler ? [id] : others);
      };
      during(
        () => world.unwritable.add(ruler),
        () => world.unwritable.clear(),
      );
      if (to - from > 10) steps.push([from + 10, cut], [to, () => world.views.clear()]);
    }
    if (kind === "pause") {
      let resume = (): void => undefined;
      during(
        () => (resume = world.pause(ruler)),
        () => resume(),
      );
      if (to - from > 15 && others.length > 0)
        steps.push(
          [from + 15, () => world.live.delete(ruler)],
          [to + 2, () => world.live.add(ruler)],
        );
    }
    if (kind === "kill" || kind === "restart") {
      // A stop waits for queries, which wait for the clock.
      const stop = () => void world.processes.get(ruler)?.ruler.stop();
      during(kind === "kill" ? () => world.kill(ruler) : stop, () => world.live.delete(ruler));
      steps.push([to + (from % 2) * 20, () => start(ruler)]);
    }
  };
  for (const one of [...faults.faults, ...faults.operations]) add(one);
  // A sender pushes every 5 s to a distributor that has no ruler.
  const pushes = every(world.clock, 5_000, () => {
    if (isIn("ingesters", "disk", "writes") !== undefined) world.failedPushes.note("t");
    else if (isIn("down") === undefined) world.storePush(heldFrom(faults.faults, now()) ?? now());
  });
  for (const id of faults.rulers) await start(id);
  await put("first");
  for (const [second, act] of steps.sort(([a], [b]) => a - b)) {
    await world.until(second);
    await act();
  }
  await world.until(END);
  pushes.cancel();
  return world;
}

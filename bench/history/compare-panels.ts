/** Measures a list of panels on every server, and sets Muninn's CPU against a peer's. */
import { type FigureTable, geometricMean } from "../figure.ts";
import type { BenchContext } from "../programs/program.ts";
import { baselineOf, MUNINN, PROMETHEUS, VICTORIA_METRICS } from "../servers/kinds.ts";
import type { ServerKind } from "../servers/server.ts";
import { Answers } from "./answers.ts";
import type { DataSet } from "./data-sets.ts";
import { ask, pathOf, repeat, type Spent, warmUp } from "./measure.ts";
import { chosen } from "./options.ts";
import { describe, type Panel, unseen } from "./panels.ts";
import { profiled } from "./profile.ts";
import { type Running, startMembers, startOn } from "./running.ts";
import { Store } from "./store.ts";

/** The CPU over which a panel is measured. */
const TURNS = 4;
const BUDGET_MS = 500;
/** Enough for the query to outweigh the start in a profile. */
const PROFILE_BUDGET_MS = 5000;

/** One pass over the panels. */
export interface Pass {
  /** The prefix of its figures' ids. */
  readonly id: string;
  readonly what: string;
  /** Every request has selectors that the server has not seen. */
  readonly isCold?: boolean;
  /** Budgets for the ratios. */
  readonly mean?: number;
  readonly worst?: number;
}

export interface Comparison {
  readonly set: DataSet;
  readonly panels: readonly Panel[];
  readonly passes: readonly Pass[];
  readonly hasMembers?: boolean;
}

export function muninns({ baseline }: BenchContext): ServerKind[] {
  return baseline === undefined ? [MUNINN] : [MUNINN, baselineOf(baseline)];
}

export async function comparePanels(context: BenchContext, comparison: Comparison): Promise<void> {
  const { table, scale, history: options = {} } = context;
  const { set, passes, hasMembers = false } = comparison;
  const panels = chosen(comparison.panels, options);
  const store = new Store(set, options);
  const raw = await store.raw();
  const answers = new Answers(store);
  const peer = set.floats === undefined ? PROMETHEUS : VICTORIA_METRICS;
  const peers = [...new Set([PROMETHEUS, peer])].filter((kind) => context.servers.includes(kind));
  const own = hasMembers ? [MUNINN] : muninns(context);
  // The compactor's work stays out of the measurements and the profile.
  for (const kind of own) await store.bucket(kind);
  const profile = hasMembers || !options.profile ? undefined : profiled(MUNINN, options.profile);
  {
    await using stack = new AsyncDisposableStack();
    const servers: Server[] = [];
    for (const kind of [...peers, ...own]) {
      const isOwn = kind === MUNINN;
      const running = stack.use(
        await (isOwn && hasMembers
          ? startMembers(store)
          : startOn(store, (isOwn && profile?.kind) || kind)),
      );
      const share = running.processes.length * (scale < 0.1 ? scale : 1);
      const budgetMs = share * (isOwn && profile ? PROFILE_BUDGET_MS : BUDGET_MS);
      servers.push({ kind, running, budgetMs, warmUpMs: share * BUDGET_MS });
    }
    for (const { id: prefix, what, isCold = false } of passes) {
      const pathsOf = (panel: Panel) => (): string => pathOf(isCold ? unseen(panel) : panel, raw);
      // The peers have only caches to fill.
      for (const { running, warmUpMs } of servers.filter(({ kind }) => own.includes(kind)))
        await warmUp(running, panels.map(pathsOf), warmUpMs);
      for (const panel of panels) {
        const id = `${prefix}-${panel.id}`;
        const nextPath = pathsOf(panel);
        for (const { kind, running } of servers)
          answers.check(kind, id, pathOf(panel, raw), await ask(running, nextPath()));
        const row = { id, what: `${what}: ${describe(panel)}`, unit: "CPU ms" };
        for (const [kind, cpuMs] of await inTurns(servers, nextPath))
          table.add(kind.name, row, cpuMs);
      }
    }
  }
  profile?.print();
  if (peers.includes(peer)) for (const pass of passes) addRatios(table, pass, panels, peer);
  answers.assertRight();
}

interface Server {
  readonly kind: ServerKind;
  readonly running: Running;
  readonly budgetMs: number;
  readonly warmUpMs: number;
}

/** The mean CPU of a query on each server. They take turns, because a shared machine's speed drifts within seconds. */
async function inTurns(
  servers: readonly Server[],
  nextPath: () => string,
): Promise<Map<ServerKind, number>> {
  const sums = new Map<ServerKind, Spent>();
  // The first turn only fills the caches. Prometheus is too slow for more than one.
  for (let turn = 0; turn <= TURNS; turn++) {
    for (const { kind, running, budgetMs } of servers) {
      if (kind === PROMETHEUS && turn !== 1) continue;
      const spent = await repeat(running, nextPath, turn === 0 ? budgetMs : budgetMs / TURNS);
      const { cpuMs = 0, runs = 0 } = sums.get(kind) ?? {};
      if (turn > 0) sums.set(kind, { cpuMs: cpuMs + spent.cpuMs, runs: runs + spent.runs });
    }
  }
  return new Map(Array.from(sums, ([kind, { cpuMs, runs }]) => [kind, cpuMs / runs]));
}

function addRatios(
  table: FigureTable,
  pass: Pass,
  panels: readonly Panel[],
  peer: ServerKind,
): void {
  const ids = panels.map(({ id }) => `${pass.id}-${id}`);
  const measured = table.figures.filter(({ id }) => ids.includes(id));
  const what = `${pass.what}: CPU ÷ that of ${peer.name}`;
  const rowOf = (name: "mean" | "worst", meaning: string) => ({
    id: `${pass.id}-${name}`,
    what: `${what}, ${meaning}`,
    unit: "×",
    budgetBeside: () => pass[name],
  });
  for (const server of measured[0]?.values.keys() ?? []) {
    const ratios = measured.map(
      ({ values }) => (values.get(server) as number) / (values.get(peer.name) as number),
    );
    const mean = geometricMean(ratios);
    table.add(server, rowOf("mean", `geometric mean of ${ratios.length} queries`), mean);
    table.add(server, rowOf("worst", "worst query"), Math.max(...ratios));
  }
}

/** Bytes a sample, and what the compactor spent to make the copies. */
import { join } from "node:path";
import { timesPeers } from "../figure.ts";
import { folderBytes } from "../process-usage.ts";
import type { BenchContext } from "../programs/program.ts";
import { MUNINN, VICTORIA_METRICS } from "../servers/kinds.ts";
import { copiesOf } from "./compactor.ts";
import { muninns } from "./compare-panels.ts";
import type { DataSet } from "./data-sets.ts";
import { Store, TENANT } from "./store.ts";

export interface Subject {
  readonly set: DataSet;
  /** The prefix of its figures' ids. */
  readonly id: string;
  readonly what: string;
}

export async function addSizes(context: BenchContext, { set, id, what }: Subject): Promise<void> {
  const { table, servers, history: options = {} } = context;
  const store = new Store(set, options);
  const { folder, samples } = await store.raw();
  const raw = { id: `${id}-raw`, what: `${what}: raw blocks, per sample`, unit: "B" };
  const copy = {
    id: `${id}-copy`,
    what: `${what}: the copy, or all of VictoriaMetrics' data, per sample`,
    unit: "B",
    budgetBeside: timesPeers({ VictoriaMetrics: 1 }),
  };
  const chunks = { ...copy, id: `${id}-chunks`, what: `${what}: the same without indexes` };
  table.add(MUNINN.name, raw, folderBytes(folder) / samples);
  if (servers.includes(VICTORIA_METRICS)) {
    const data = join(await store.victoriaMetrics(), "data");
    const [bytes, indexBytes] = [folderBytes(data), folderBytes(join(data, "indexdb"))];
    table.add(VICTORIA_METRICS.name, copy, bytes / samples);
    table.add(VICTORIA_METRICS.name, chunks, (bytes - indexBytes) / samples);
  }
  for (const kind of muninns(context)) {
    const copies = copiesOf(join((await store.bucket(kind)).folder, TENANT));
    if (copies.blocks === 0) throw new Error(`${kind.name} made no copy of ${set.name}`);
    table.add(kind.name, copy, copies.bytes / samples);
    table.add(kind.name, chunks, copies.chunkBytes / samples);
    table.add(kind.name, { id: `${id}-1h`, unit: "B" }, copies.hourlyBytes / samples);
    table.add(kind.name, { id: `${id}-blocks`, unit: "copies" }, copies.blocks);
  }
}

/** Always compacts anew, since a kept bucket's cost is that of another run. */
export async function addCompactionCost(context: BenchContext, subject: Subject): Promise<void> {
  const { set, id, what } = subject;
  const store = new Store(set, { keep: context.history?.keep });
  const budgetBeside = timesPeers({ Baseline: 1 });
  const cpu = { id: `${id}-cpu`, what: `${what}: making the copies`, unit: "CPU-s", budgetBeside };
  const memory = { id: `${id}-memory`, what: `${what}: peak memory`, unit: "MiB", budgetBeside };
  for (const kind of muninns(context)) {
    const { cost } = await store.bucket(kind);
    context.table.add(kind.name, cpu, cost.cpuSeconds);
    context.table.add(kind.name, memory, cost.peakBytes / 2 ** 20);
  }
}

/**
 * A cluster from its start to its end: all nodes at once, a table when all are ready, and on the first signal a clean stop
 * in the order in which work passes through: who takes pushes and queries first, then who holds samples.
 */
import { EXIT, type ExitCode } from "../command.ts";
import { type Column, tableLines } from "../tool/table.ts";
import { type NodeMachine, NodeProcess } from "./node-process.ts";
import type { NodePlan } from "./plan.ts";
import { StartLog } from "./start-log.ts";

export interface ClusterRun {
  readonly plans: readonly NodePlan[];
  readonly restart: boolean;
  /** Resolves with the first signal. */
  readonly stopAsked: Promise<unknown>;
  readonly out: (line: string) => void;
  /** Stores what the nodes logged until all were ready, and returns where. */
  readonly saveStartLog: (text: string) => Promise<string>;
}

const READY_POLL_MS = 200;
const READY_REMINDER_MS = 10_000;
const STOP_TIMEOUT_MS = 60_000;

export async function runCluster(run: ClusterRun, machine: NodeMachine): Promise<ExitCode> {
  const died = Promise.withResolvers<NodeProcess>();
  const startLog = new StartLog(machine.say);
  const options = { restart: run.restart, log: startLog.add, onDeath: died.resolve };
  const nodes = run.plans.map((plan) => new NodeProcess(plan, machine, options));
  try {
    machine.say(`starting ${nodes.length} nodes`);
    for (const node of nodes) await node.start();
    const waiting = new AbortController();
    const stopAsked = run.stopAsked.then(() => "stop" as const);
    const isReady = whenReady(nodes, machine, startLog, waiting.signal);
    const first = await Promise.race([isReady, stopAsked, died.promise]);
    waiting.abort();
    if (first !== "ready") startLog.print();
    if (first instanceof NodeProcess) {
      machine.say(`${first.plan.name} exited before the cluster was ready: stopping the others`);
    }
    if (first === "ready") {
      for (const line of summaryLines(nodes)) run.out(line);
      const text = startLog.take().join("\n");
      const saved = run.saveStartLog(`${text}\n`);
      machine.say(
        await saved.then(
          (path) => `The nodes' logs so far are in ${path}`,
          () => text,
        ),
      );
      await stopAsked;
    }
    machine.say("stopping the cluster; a second signal kills it");
    const isClean = await stopAll(nodes);
    machine.say(isClean ? "stopped" : "stopped, but not every node shut down cleanly");
    if (first instanceof NodeProcess && first.listenFailure !== undefined) {
      machine.say(
        `${first.plan.name} ${first.listenFailure}; start again, or choose other ports with --port-offset`,
      );
    }
    return isClean && !(first instanceof NodeProcess) ? EXIT.ok : EXIT.refused;
  } finally {
    for (const node of nodes) node.kill();
  }
}

async function whenReady(
  nodes: readonly NodeProcess[],
  { clock, say }: NodeMachine,
  startLog: StartLog,
  over: AbortSignal,
): Promise<"ready" | "over"> {
  let remindedMs = clock.monotonicMs();
  while (!over.aborted) {
    const asked = nodes.map(async (node) => ({ node, why: await node.whyNotReady() }));
    const waiting = (await Promise.all(asked)).filter(({ why }) => why !== undefined);
    if (waiting.length === 0) return "ready";
    // With --restart, a node that cannot start would not end the wait.
    if (nodes.some(({ end }) => end !== undefined)) startLog.print();
    if (clock.monotonicMs() - remindedMs >= READY_REMINDER_MS) {
      remindedMs = clock.monotonicMs();
      for (const { node, why } of waiting) say(`waiting for ${node.plan.name}: ${why}`);
    }
    await new Promise<void>((resolve) => clock.after(READY_POLL_MS, resolve));
  }
  return "over";
}

/** A node that died before counts as not clean. */
async function stopAll(nodes: readonly NodeProcess[]): Promise<boolean> {
  const holds = ({ plan }: NodeProcess): boolean => plan.target === "ingester";
  for (const group of [nodes.filter((node) => !holds(node)), nodes.filter(holds)]) {
    await Promise.all(group.map((node) => node.stop(STOP_TIMEOUT_MS)));
  }
  return nodes.every(({ end }) => end?.code === 0);
}

const COLUMNS: readonly Column[] = [
  { title: "NODE" },
  { title: "HTTP" },
  { title: "RPC", align: "right" },
  { title: "GOSSIP", align: "right" },
  { title: "PID", align: "right" },
];

function summaryLines(nodes: readonly NodeProcess[]): string[] {
  /** Of the first of these targets that there is. */
  const urlOf = (...targets: string[]): string =>
    targets
      .map((target) => nodes.find(({ plan }) => plan.target === target))
      .concat(nodes)
      .find((node) => node !== undefined)?.url ?? "";
  const ifThere = (target: string, title: string, path: string): string[] =>
    nodes.some(({ plan }) => plan.target === target || plan.target === "all")
      ? [`${title} ${urlOf(target)}${path}`]
      : [];
  const table = tableLines(
    COLUMNS,
    nodes.map(({ plan, url, pid }) => [
      plan.name,
      url,
      String(plan.rpcPort),
      String(plan.gossipPort),
      String(pid),
    ]),
  );
  return [
    "",
    ...table,
    "",
    `push      ${urlOf("distributor")}/api/v1/push   (header X-Scope-OrgID: demo)`,
    `query     ${urlOf("query-frontend", "querier")}/prometheus   (the same header; for Grafana, too)`,
    ...ifThere("ruler", "rules    ", "/prometheus/config/v1/rules   (the same header)"),
    ...ifThere("store-gateway", "blocks   ", "/store-gateway/tenants"),
    ...ifThere("compactor", "compactor", "/compactor/tenants"),
    `ring      ${urlOf("distributor")}/ingester/ring`,
    `members   ${urlOf("distributor")}/memberlist`,
    `tools     muninn tool ring status --url=${urlOf("distributor")}`,
    "",
    "Ctrl-C stops the cluster; its data is preserved.",
  ];
}

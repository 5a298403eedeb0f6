/** `muninn dev-cluster`: a whole cluster of processes on this machine, for trying and for tests. */
import { join, resolve } from "node:path";
import { isSea } from "node:sea";
import { kindOfPath, pathMistake } from "../../config/path-checks.ts";
import { ROOT } from "../../sys/build.ts";
import type { ChildProcesses } from "../../sys/child-processes.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../command.ts";
import { parseFlags } from "../tool/words.ts";
import { busyPortNote, freePorts, type Listening } from "./free-ports.ts";
import { type ClusterShape, nodesOf, planCluster } from "./plan.ts";
import { runCluster } from "./run-cluster.ts";

export interface DevClusterMachine extends CommandMachine {
  readonly network: Listening;
  readonly processes: Pick<ChildProcesses, "start">;
  /** This Node, or the binary that is Node and Muninn in one. */
  readonly nodePath: string;
  readonly stopAsked: Promise<unknown>;
}

const HELP = `Usage: muninn dev-cluster [--ingesters 3] [flags] [-- flags for every node]

Starts a cluster on this machine: one process per component, all on 127.0.0.1, on free ports.

  --ingesters=3             ingesters
  --distributors=1          distributors
  --query-frontends=1       query frontends, which dispatch queries to queriers; 0: query a querier directly
  --queriers=1              queriers
  --store-gateways=1        store-gateways, which serve blocks from object storage
  --compactors=1            compactors
  --rulers=1                rulers, which evaluate recording and alerting rules
  --all=N                   N processes with all components instead of the above
  --zones=0                 spread the ingesters over this many zones
  --replication-factor=3    replicas of each series (with fewer than 3 ingesters: 1)
  --data-dir=PATH           data directory of the nodes, reused by the next run (default ./data/dev-cluster)
  --port-offset=0           the search for free ports starts at 8080, 9095 and 7946 plus this
  --restart                 restart a node that exits

When all nodes are ready, the table of ports goes to standard output, and their logs so far to start.log in the data
directory. Later logs, and those of a failed start, go to standard error, prefixed with the node's name.
Flags after -- are passed to every node: muninn dev-cluster -- -log.level=debug`;

const NODES_MAX = 64;
/** The last port that is tried is below 65536. */
const PORT_OFFSET_MAX = 55_000;

export interface DevClusterOptions {
  readonly shape: ClusterShape;
  readonly portOffset: number;
  readonly restart: boolean;
}

export async function devCluster(
  argv: readonly string[],
  machine: DevClusterMachine,
): Promise<ExitCode> {
  if (argv.some((word) => ["--help", "-help", "-h", "help"].includes(word))) {
    machine.out(HELP);
    return EXIT.ok;
  }
  const { shape, portOffset, restart } = parseDevCluster(argv);
  const kind = await kindOfPath(machine.fileSystem, shape.dataDir);
  if (kind === "file" || kind === "below a file") {
    throw new CommandError(`--data-dir: ${shape.dataDir} is not a directory`);
  }
  const given = valuesOf(argv)["data-dir"];
  const mistake = given === "" ? "the path is empty" : pathMistake(given ?? "");
  if (mistake !== undefined && (kind === "missing" || given === "")) {
    throw new CommandError(`--data-dir: ${mistake}`);
  }
  const ports = await freePorts(nodesOf(shape).length, machine.network, portOffset);
  for (const note of [busyPortNote(ports, portOffset), ...shapeWarnings(shape)]) {
    if (note !== undefined) machine.err(`warning: ${note}`);
  }
  const plans = planCluster(shape, ports);
  const launcher = join(ROOT, "bin/muninn.js");
  const saveStartLog = async (text: string): Promise<string> => {
    const path = join(shape.dataDir, "start.log");
    await machine.fileSystem.writeFileAtomic(path, Buffer.from(text));
    return path;
  };
  return await runCluster(
    { plans, restart, stopAsked: machine.stopAsked, out: machine.out, saveStartLog },
    {
      ...machine,
      launcher: { program: machine.nodePath, arguments: isSea() ? [] : [launcher] },
      say: machine.err,
    },
  );
}

/** Throws a CommandError about words that make no sense. */
export function parseDevCluster(argv: readonly string[]): DevClusterOptions {
  const end = argv.indexOf("--");
  const values = valuesOf(argv);
  const factor = values["replication-factor"];
  const shape: ClusterShape = {
    ingesters: countOf("ingesters", values.ingesters ?? "3"),
    distributors: countOf("distributors", values.distributors ?? "1"),
    queryFrontends: countOf("query-frontends", values["query-frontends"] ?? "1"),
    queriers: countOf("queriers", values.queriers ?? "1"),
    storeGateways: countOf("store-gateways", values["store-gateways"] ?? "1"),
    compactors: countOf("compactors", values.compactors ?? "1"),
    rulers: countOf("rulers", values.rulers ?? "1"),
    all: countOf("all", values.all ?? "0"),
    zones: countOf("zones", values.zones ?? "0"),
    replicationFactor: factor === undefined ? undefined : countOf("replication-factor", factor),
    dataDir: resolve(values["data-dir"] ?? "./data/dev-cluster"),
    extraFlags: end < 0 ? [] : argv.slice(end + 1),
  };
  const part = PARTS.find((name) => values[name] !== undefined);
  if (shape.all > 0 && part !== undefined) {
    throw new CommandError(`--all replaces the individual components: omit --${part}`);
  }
  if (shape.all === 0 && Math.min(shape.ingesters, shape.distributors, shape.queriers) === 0) {
    throw new CommandError(
      "a cluster needs at least one ingester, one distributor and one querier",
    );
  }
  if (nodesOf(shape).length > NODES_MAX) {
    throw new CommandError(`more than ${NODES_MAX} processes are too many for one machine`);
  }
  if (shape.replicationFactor === 0)
    throw new CommandError("--replication-factor must be at least 1");
  for (const flag of shape.extraFlags) {
    const cure = OWN_FLAGS.find(([pattern]) => pattern.test(flag))?.[1];
    if (cure !== undefined)
      throw new CommandError(`${flag} cannot be given to every node: ${cure}`);
  }
  const portOffset = countOf("port-offset", values["port-offset"] ?? "0", PORT_OFFSET_MAX);
  return { shape, portOffset, restart: values.restart ?? false };
}

/** With these the nodes would collide, or never be found ready. */
const OWN_FLAGS: readonly (readonly [RegExp, string])[] = [
  [/^--?(?:server\.(?:http|g?rpc)-listen-port|memberlist\.bind-port)(?:=|$)/, "use --port-offset"],
  [/^--?data-dir(?:=|$)/, "put --data-dir before --"],
  [
    /^--?server\.(?:path-prefix|http-tls-cert-path)(?:=.|$)/,
    "dev-cluster reaches them by plain HTTP, without a prefix",
  ],
];

const PARTS = [
  "ingesters",
  "distributors",
  "query-frontends",
  "queriers",
  "store-gateways",
  "compactors",
  "rulers",
] as const;

const OPTIONS = {
  ingesters: { type: "string" },
  distributors: { type: "string" },
  "query-frontends": { type: "string" },
  queriers: { type: "string" },
  "store-gateways": { type: "string" },
  compactors: { type: "string" },
  rulers: { type: "string" },
  all: { type: "string" },
  zones: { type: "string" },
  "replication-factor": { type: "string" },
  "data-dir": { type: "string" },
  "port-offset": { type: "string" },
  restart: { type: "boolean" },
} as const;

function valuesOf(argv: readonly string[]) {
  const args = argv.includes("--") ? argv.slice(0, argv.indexOf("--")) : [...argv];
  const ofNodes = args.find((word) => /^--?[a-z-]+\./.test(word));
  if (ofNodes !== undefined) {
    throw new CommandError(`${ofNodes}: flags for the nodes go after --, at the end`);
  }
  return parseFlags({ args, options: OPTIONS }).values;
}

function shapeWarnings({ all, ingesters, zones, replicationFactor = 0 }: ClusterShape): string[] {
  const count = all || ingesters;
  return [
    ...(replicationFactor > count
      ? [
          `--replication-factor=${replicationFactor} is more than the ingesters (${count}): pushes may fail`,
        ]
      : []),
    ...(zones > count
      ? [`--zones=${zones} is more than the ingesters (${count}): some stay empty`]
      : []),
  ];
}

function countOf(name: string, text: string, max = 999): number {
  if (/^\d{1,5}$/.test(text) && Number(text) <= max) return Number(text);
  throw new CommandError(`--${name}=${text}: expected a whole number, at most ${max}`);
}

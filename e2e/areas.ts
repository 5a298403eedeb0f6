/**
 * Which slow tests a change needs, for `.ci/run --since`. Selection can miss a distant effect: if only the full run finds a
 * fault, add the path to an area.
 */
import { execFileSync } from "node:child_process";

export interface Area {
  /** Prefixes of the paths whose change selects it. */
  readonly paths: readonly string[];
  /** NAME stands for e2e/NAME.e2e.ts, and ui-browser/NAME for test/ui-browser/NAME.test.ts. */
  readonly tests: string;
}

/** These always run: one scenario with real processes for each main feature. */
export const CORE = `readme config bad-input shutdown kill security cluster-repair cluster-prometheus ruler prometheus
  prometheus-api peer-clients promql-scripts otlp histograms query-frontend block-upload import cardinality sidecar s3-life upgrade`;

/** These take nearly half of all CPU time, so `--short` leaves them out. The simulators have the same kinds of fault, and other files build packages. */
export const LONG = `cluster cluster-completeness cluster-operations cluster-topology different-buckets exchanged-bucket
  foreign-deletions look-back ring-changes s3-kill s3-operations single-completeness upgrade-late install kubernetes release`;

/** A change below one of these selects every area. */
export const SHARED = [
  ".ci/",
  "package.json",
  "package-lock.json",
  "e2e/harness/",
  "e2e/areas.ts",
  "e2e/main.ts",
  "e2e/setup.ts",
  "test/testkit/",
  "src/app/",
  "src/base/",
  "src/bucket/",
  "src/cluster/rpc.ts",
  "src/cluster/ring-shares.ts",
  "src/model/",
  "src/process/",
  "src/sys/",
];

/** .ci/run also reads the names: "cluster" and "blocks" get more seeds, and "ingest" the soak test. */
export const AREAS: Readonly<Record<string, Area>> = {
  deploy: {
    paths: [
      "deploy/",
      "config/",
      "src/config/",
      "src/cluster/",
      "e2e/deploy/",
      "e2e/kubernetes/",
      "docs/start/kubernetes.md",
    ],
    tests: "deploy kubernetes",
  },
  packages: {
    paths: [
      "bin/",
      "tools/",
      "Dockerfile",
      ".dockerignore",
      "deploy/",
      "src/cli/",
      "e2e/deploy/",
      "docs/start/install.md",
      "docs/operate/upgrade.md",
    ],
    tests: "binary image install release replaced-files system-cas unix-process",
  },
  tools: {
    paths: ["src/cli/"],
    tests: "backup block cluster-operations import-generated import-url ruler-backfill",
  },
  manual: {
    paths: [
      "docs/start/",
      "docs/send/",
      "docs/query/",
      "docs/rules/",
      "docs/operate/",
      "docs/migrate/",
      "src/cli/",
      "src/config/",
    ],
    tests: `backup
      import-url
      manual-nodes
      manual-query
      manual-buckets
      manual-retention
      manual-rules
      manual-send
      manual-start
      ruler-delivery`,
  },
  objstore: {
    paths: ["src/objstore/", "src/blocks/", "test/objstore/", "tools/s3-server.sh"],
    tests: "cloud-buckets cloud-life s3 s3-encryption s3-faults s3-kill s3-operations s3-roles",
  },
  pages: {
    paths: ["src/ui/", "src/status/", "src/http/", "src/metering/", "test/ui/", "test/ui-browser/"],
    tests: `explore explore-stale explore-typing operator-pages teams ui-browser/cardinality ui-browser/layout ui-browser/pages
      ui-browser/foreign-host ui-browser/queries ui-browser/rules`,
  },
  cluster: {
    paths: [
      "src/cluster/",
      "src/gossip/",
      "src/replication/",
      "src/ring/",
      "src/rpc/",
      "e2e/gossip-go/",
      "test/sim/",
    ],
    tests: `clock-ahead-start cluster cluster-completeness cluster-corrupt-reads cluster-doors cluster-operations
      cluster-outage cluster-partition cluster-topology discovery gossip-go large-requests pauses ring-changes`,
  },
  durability: {
    paths: ["src/ingester/", "src/replication/", "src/tsdb/wal/"],
    tests: `backup cluster-completeness different-buckets exchanged-bucket foreign-deletions look-back
      s3-operations single-completeness`,
  },
  upgrade: {
    paths: [
      "src/gossip/",
      "src/replication/",
      "src/ring/",
      "src/rpc/",
      "src/ruler/store/",
      "e2e/upgrade/",
    ],
    tests:
      "upgrade-late rolling-upgrade otlp-upgrade lossless-exit confirmed-deletions cluster-cache exemplars-metadata foreign-deletions global-view histogram-storage listen-address",
  },
  ingest: {
    paths: [
      "src/distributor/",
      "src/http/",
      "src/ingester/",
      "src/kernel/",
      "src/tsdb/",
      "src/wire/",
      "src/write/",
      "e2e/histograms/",
      "e2e/otlp/",
      "e2e/soak/",
    ],
    tests: `block cluster-corrupt-reads cut-kill data-dir-lock disk-full exemplars-metadata foreign-files histogram-blocks
      large-requests late-backlog many-tenants otlp-catch-up otlp-deltas ring-changes ruler-backlog senders`,
  },
  blocks: {
    paths: [
      "src/blocks/",
      "src/compactor/",
      "src/store-gateway/",
      "src/tsdb/block/",
      "test/lifecycle/",
    ],
    tests: `adopted-bucket compacted-folder confirmed-deletions data-safety foreign-chunks foreign-deletions histogram-blocks
      s3-kill`,
  },
  queries: {
    paths: [
      "src/api/",
      "src/cache/",
      "src/promql/",
      "src/querier/",
      "src/query/",
      "src/query-frontend/",
      "src/storage/",
      "src/usage/",
      "test/promql/",
    ],
    tests: `cluster-cache exemplars-metadata histogram-storage hostile-queries look-back memcached
      memory-budget metric-usage parse-query promql-differential promql-histograms query-client redis`,
  },
  sidecar: {
    paths: ["src/sidecar/", "src/querier/sources/"],
    tests: "global-view histogram-blocks",
  },
  ruler: {
    paths: ["src/ruler/", "src/cli/tool/rules/", "src/promql/notation/", "test/ruler/unit-test/"],
    tests:
      "rule-tests ruler-backfill ruler-backlog ruler-corrections ruler-delivery ruler-differential ruler-outage ruler-partition",
  },
};

export function filesOf(tests: string): string[] {
  return tests
    .split(/\s+/)
    .map((name) => (name.includes("/") ? `test/${name}.test.ts` : `e2e/${name}.e2e.ts`));
}

export const ALL_FILES = [
  ...new Set([CORE, ...Object.values(AREAS).map(({ tests }) => tests)].flatMap(filesOf)),
];

export const SHORT_FILES = ALL_FILES.filter((file) => !filesOf(LONG).includes(file));

/** The core, the areas of the changed paths, and test files that have changed themselves. */
export function select(changed: readonly string[]): { areas: string[]; files: string[] } {
  const isTouched = (prefixes: readonly string[]): boolean =>
    changed.some((path) => prefixes.some((prefix) => path.startsWith(prefix)));
  const areas = Object.entries(AREAS).filter(([, { paths }]) => isTouched([...paths, ...SHARED]));
  const wanted = [CORE, ...areas.map(([, { tests }]) => tests)].flatMap(filesOf);
  return {
    areas: areas.map(([name]) => name),
    files: ALL_FILES.filter((file) => wanted.includes(file) || changed.includes(file)),
  };
}

/** Includes changes that are not committed, and both names of a moved file. */
export function changedSince(commit: string, cwd = "."): string[] {
  const git = (...words: string[]): string[] =>
    execFileSync("git", words, { cwd, encoding: "utf8" }).split("\0").filter(Boolean);
  return [
    ...git("diff", "--name-only", "--no-renames", "-z", commit, "--"),
    ...git("ls-files", "--others", "--exclude-standard", "-z"),
  ];
}

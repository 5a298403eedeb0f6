/** `npm run test:e2e [-- --since COMMIT | FILE...]`. With `--areas` it only prints the areas that `--since` selects. */
import { execFileSync, spawnSync } from "node:child_process";
import { parseWords, refuse, runFiles } from "../test/testkit/run-files.ts";
import { ALL_FILES, changedSince, filesOf, select } from "./areas.ts";

/** Most of their time is spent waiting for heartbeats and timeouts. */
const CONCURRENCY = 3;
/** Started first, so that none of them runs alone at the end, and the simulators get the CPU while they wait. */
const LONGEST = filesOf(
  `cluster-completeness rolling-upgrade foreign-deletions cluster install look-back cluster-topology different-buckets
  senders ruler-delivery s3-faults histogram-storage gossip-go ruler-outage`,
);

/** These add a bridge to the host, and Chromium fails its requests when an address changes. So they run before any browser does. */
const WITH_BRIDGE = filesOf("cluster-partition ruler-partition");

const USAGE = "npm run test:e2e -- [--since COMMIT | FILE...] [--test-name-pattern=REGEXP]";

const { values, positionals } = parseWords(USAGE, {
  since: { type: "string" },
  areas: { type: "boolean" },
  "test-name-pattern": { type: "string" },
});
const { since, "test-name-pattern": pattern } = values;
if (since !== undefined && spawnSync("git", ["cat-file", "-e", `${since}^{commit}`]).status !== 0) {
  refuse(`--since: "${since}" is not a commit of this repository`);
}
const selected = since === undefined ? undefined : select(changedSince(since));

if (values.areas) console.log(selected?.areas.join(" ") ?? refuse("--areas needs --since"));
else {
  const files = positionals.length > 0 ? positionals : (selected?.files ?? ALL_FILES);
  // After an edit, hundreds of processes would start from the sources, at twice the CPU.
  execFileSync(process.execPath, ["tools/build-dist.ts"], { stdio: "inherit" });
  const first = [...WITH_BRIDGE, ...LONGEST].filter((file) => files.includes(file));
  await runFiles({
    files: [...new Set([...first, ...files])],
    concurrency: CONCURRENCY,
    timeout: 1_800_000,
    ...(pattern !== undefined && { testNamePatterns: pattern }),
  });
}

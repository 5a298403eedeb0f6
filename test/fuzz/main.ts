/**
 * `npm run fuzz -- --runs N [--seed S] [--start I] [--target NAME]`: N runs from number I on, of one target or of each
 * (of slow ones a tenth). A finding prints the line that replays it and ends with exit code 1.
 */
import { randomInt } from "node:crypto";
import { inspect, parseArgs } from "node:util";
import { ExemplarMetadataTarget } from "./exemplar-metadata-target.ts";
import { GossipTarget } from "./gossip-target.ts";
import {
  HistogramChunkTarget,
  HistogramMessageTarget,
  HistogramWalTarget,
} from "./histogram-targets.ts";
import { IndexTarget } from "./index-target.ts";
import { IntakeTarget } from "./intake-target.ts";
import { IntakeV2Target } from "./intake-v2-target.ts";
import { Lz4Target } from "./lz4-target.ts";
import { OtlpTarget } from "./otlp-target.ts";
import { PackedTarget } from "./packed-target.ts";
import { PrometheusWalTarget } from "./prometheus-wal-target.ts";
import { PushFrameTarget } from "./push-frame-target.ts";
import { type FuzzTarget, RUNS_PER_BATCH } from "./target.ts";
import { TemplateTarget } from "./template-target.ts";
import { Xor2Target } from "./xor2-target.ts";

const TARGETS: Readonly<Record<string, new (seed: number) => FuzzTarget>> = {
  intake: IntakeTarget,
  otlp: OtlpTarget,
  lz4: Lz4Target,
  "intake-v2": IntakeV2Target,
  "push-frame": PushFrameTarget,
  gossip: GossipTarget,
  xor2: Xor2Target,
  packed: PackedTarget,
  "histogram-chunk": HistogramChunkTarget,
  "histogram-message": HistogramMessageTarget,
  "histogram-wal": HistogramWalTarget,
  "exemplars-metadata": ExemplarMetadataTarget,
  index: IndexTarget,
  "prometheus-wal": PrometheusWalTarget,
  template: TemplateTarget,
};
const SLOW = ["gossip", "otlp", "histogram-wal", "prometheus-wal", "template", "index"];

const { values } = parseArgs({
  options: {
    runs: { type: "string", default: "20000" },
    seed: { type: "string" },
    start: { type: "string", default: "0" },
    target: { type: "string" },
  },
});
const seed = values.seed === undefined ? randomInt(2 ** 31) : Number(values.seed);
const runsWanted = Number(values.runs);
const start = Number(values.start);

if (values.target !== undefined && !Object.hasOwn(TARGETS, values.target)) {
  console.error(`no target ${values.target}; there are ${Object.keys(TARGETS).join(", ")}`);
  process.exit(1);
}
for (const [name, Target] of Object.entries(TARGETS)) {
  if (values.target === name) await fuzz(name, new Target(seed), runsWanted);
  if (values.target !== undefined) continue;
  await fuzz(name, new Target(seed), SLOW.includes(name) ? Math.ceil(runsWanted / 10) : runsWanted);
}

async function fuzz(name: string, target: FuzzTarget, runs: number): Promise<void> {
  console.log(`fuzz ${name}: ${runs} runs, seed ${seed}`);
  const verdicts = { accepted: 0, refused: 0 };
  for (let index = start; index < start + runs; index++) {
    try {
      verdicts[await target.run(index)]++;
    } catch (error) {
      const batchStart = index - (index % RUNS_PER_BATCH);
      const length = index - batchStart + 1;
      console.error(`run ${index} found something; replay with`);
      console.error(
        `  npm run fuzz -- --target ${name} --seed ${seed} --start ${batchStart} --runs ${length}`,
      );
      console.error(inspect(error, { depth: 6 }));
      process.exit(1);
    }
  }
  console.log(`ok: ${verdicts.accepted} accepted, ${verdicts.refused} refused`);
  if (runs >= 1000 && Math.min(verdicts.accepted, verdicts.refused) < runs / 10) {
    console.error("the generator no longer makes enough of both kinds");
    process.exit(1);
  }
}

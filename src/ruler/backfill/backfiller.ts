/**
 * One step of a backfill (docs/rules/rules.md#backfill): compares from the cursor on, and stores the differences as one block.
 * A repeated step stores the same samples again, or none if the first block can be read already.
 */
import { OpError } from "../../base/errors.ts";
import { ProcessMemory } from "../../base/process-memory.ts";
import { pause } from "../../base/time-slicer.ts";
import type { BucketIndex } from "../../blocks/bucket-index.ts";
import type { BucketIndexes } from "../../blocks/bucket-indexes.ts";
import { DeletedIntervals } from "../../blocks/deletions/deleted-intervals.ts";
import { readDeletions } from "../../blocks/deletions/deletions-store.ts";
import { pendingDeletionText } from "../../blocks/deletions/pending-writes.ts";
import { blockFile, META_FILE } from "../../blocks/layout.ts";
import { expiredInput, expiredResult } from "../corrections/expired.ts";
import {
  BACKFILL_SOURCE,
  mustNotBeDeleted,
  type RuleBlockDependencies,
  storeBlock,
} from "../corrections/rule-blocks.ts";
import type { Evaluation } from "../corrections/rule-reads.ts";
import { RuleTexts } from "../corrections/rule-texts.ts";
import type { SampleBuffer } from "../corrections/sample-buffer.ts";
import { Claim } from "../memory.ts";
import { type GroupPlan, planGroup } from "../plan.ts";
import type { StoredGroup } from "../store/source.ts";
import { accepted, checkCursor, firstCursor, passesOf, refusal } from "./backfill-plan.ts";
import { evaluateRange, type RangeDependencies } from "./evaluate-range.ts";
import {
  type BackfillRequest,
  type BackfillResponse,
  CURSOR_BLOCKS_MAX,
  type Cursor,
} from "./protocol.ts";

export interface BackfillerOptions {
  /** This ruler's own. */
  readonly directory: string;
  readonly evaluationIntervalMs: number;
  readonly lookbackMs?: number;
  readonly enabledTenants: readonly string[];
  readonly disabledTenants: readonly string[];
  readonly federationEnabled: boolean;
  readonly writeEnabled: boolean;
  readonly isSingleProcess: boolean;
  /** How long a new block takes to reach every process' bucket index. */
  readonly indexDelayMs: number;
  /** Those of the querier, which say how far back a rule reads. */
  readonly evaluation: Evaluation;
  readonly stepEvaluationsMax?: number;
}

export interface BackfillerDependencies extends RangeDependencies, RuleBlockDependencies {
  /** Those that `queries` reads. */
  readonly indexes: Pick<BucketIndexes, "get" | "reload">;
  /** Members of the previous release would count each revision as a series. */
  readonly hasOldMembers: () => boolean;
}

type Work = Pick<
  BackfillResponse,
  "samples" | "unchanged" | "replaced" | "gaps" | "warnings" | "block"
>;

interface Slot {
  readonly directory: string;
  readonly claim: Claim;
}

const STEPS_AT_ONCE = 2;
/** Short enough for a proxy's timeout and a graceful shutdown. */
const STEP_MS = 15_000;
const STEP_BYTES_MAX = 64 << 20;
/** The compactor's largest block range: it never merges a block that crosses one. */
const DAY_MS = 86_400_000;
const NO_WORK: Work = { samples: 0, gaps: 0, warnings: [] };

export class Backfiller {
  readonly #options: BackfillerOptions;
  readonly #deps: BackfillerDependencies;
  /** The tenant of each running step. A slot has one folder, so a crash leaves nothing to pile up. */
  readonly #slots = new Array<string | undefined>(STEPS_AT_ONCE).fill(undefined);

  constructor(options: BackfillerOptions, deps: BackfillerDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  async step(
    stored: StoredGroup,
    request: BackfillRequest,
    signal: AbortSignal,
  ): Promise<BackfillResponse> {
    const { limits, clock } = this.#deps;
    const { tenant } = stored;
    await this.#checkTenant(tenant);
    const { evaluationIntervalMs, lookbackMs } = this.#options;
    const plan = planGroup(stored, limits.forTenant(tenant), evaluationIntervalMs, lookbackMs);
    const passes = passesOf(plan, request.rules);
    const outline = {
      interval_ms: plan.intervalMs,
      passes: passes.map((rules) => rules.map(({ name }) => name)),
    };
    const checkInputs = (some: GroupPlan["rules"], fromMs: number): string[] => {
      const times = { fromMs, nowMs: clock.nowMs() };
      const { evaluation } = this.#options;
      return accepted(
        expiredInput(plan, some, times, { limits, evaluation }),
        request.allow_expired,
      );
    };
    if (request.cursor === undefined) {
      const cursor = firstCursor(plan, passes, request, clock.nowMs());
      checkInputs(passes.flat(), cursor.first_ms);
      return { state: "running", cursor, ...outline, ...NO_WORK };
    }
    const before = request.cursor;
    checkCursor(before, plan, passes, clock.nowMs());
    if (!(await this.#areQueried(tenant, before.inputs))) {
      return { state: "waiting", cursor: before, ...outline, ...NO_WORK };
    }
    const rules = passes[before.pass] ?? [];
    // A long or resumed backfill can fall behind a limit that its start was within.
    const expired = checkInputs(rules, before.next_ms);
    const { nextMs, ...work } = await this.#inSlot(tenant, (slot) =>
      this.#run(plan, rules, before, request, { ...slot, signal }),
    );
    work.warnings = [...expired, ...work.warnings];
    const cursor = advanced(before, nextMs, work.block);
    if (cursor.pass < passes.length) return { state: "running", cursor, ...outline, ...work };
    const { isSingleProcess, indexDelayMs } = this.#options;
    const isVisible = isSingleProcess && (await this.#areQueried(tenant, cursor.inputs));
    const delay = { visible_in_ms: isVisible ? 0 : indexDelayMs };
    return { state: "done", cursor, ...outline, ...work, ...delay };
  }

  async #checkTenant(tenant: string): Promise<void> {
    const { enabledTenants, disabledTenants, writeEnabled } = this.#options;
    const limits = this.#deps.limits.forTenant(tenant);
    const allowedBy = {
      "-ruler.backfill-enabled": limits.rulerBackfillEnabled,
      "-ruler.recording-rules-evaluation-enabled": limits.rulerRecordingRulesEvaluationEnabled,
      "-ruler.rule-evaluation-write-enabled": writeEnabled,
      "-ruler.enabled-tenants": enabledTenants.length === 0 || enabledTenants.includes(tenant),
      "-ruler.disabled-tenants": !disabledTenants.includes(tenant),
    };
    for (const [flag, isAllowed] of Object.entries(allowedBy)) {
      if (!isAllowed) throw refusal(`backfill is disabled for this tenant by ${flag}`);
    }
    await mustNotBeDeleted(tenant, this.#deps);
  }

  async #inSlot<Result>(tenant: string, run: (slot: Slot) => Promise<Result>): Promise<Result> {
    const slot = this.#slots.indexOf(undefined);
    if (slot < 0 || this.#slots.includes(tenant)) {
      const text = `a ruler runs ${STEPS_AT_ONCE} backfills at a time, and one for each tenant`;
      throw new OpError("backfill-busy", text);
    }
    this.#slots[slot] = tenant;
    const claim = new Claim(this.#deps.memory ?? new ProcessMemory(), "alerts", tenant);
    try {
      return await run({ directory: `${this.#options.directory}/${slot}`, claim });
    } finally {
      claim.set(0);
      this.#slots[slot] = undefined;
    }
  }

  async #run(
    plan: GroupPlan,
    rules: GroupPlan["rules"],
    { first_ms: firstMs, next_ms: fromMs, last_ms: lastMs }: Cursor,
    request: BackfillRequest,
    { directory, claim, signal }: Slot & { readonly signal: AbortSignal },
  ): Promise<Work & { readonly nextMs: number }> {
    const { federationEnabled, evaluation, stepEvaluationsMax = Infinity } = this.#options;
    const dayEndMs = (Math.floor(fromMs / DAY_MS) + 1) * DAY_MS - 1;
    const untilMs = Math.min(lastMs, dayEndMs, fromMs + (stepEvaluationsMax - 1) * plan.intervalMs);
    const bounds = { fromMs, untilMs, durationMaxMs: STEP_MS, bytesMax: STEP_BYTES_MAX };
    const options = { ...bounds, rules, allowGaps: request.allow_gaps, federationEnabled, signal };
    const { buffer, approximate, ...rest } = await evaluateRange(
      plan,
      { ...options, evaluation, claim },
      this.#deps,
    );
    const times = { fromMs: buffer.minTimeMs, nowMs: this.#deps.clock.nowMs() };
    const doubts = [expiredResult(buffer.labelSets, plan.limits, times), approximate];
    const warnings = doubts
      .flatMap((one) => accepted(one, request.allow_expired))
      .concat(rest.warnings);
    const work = { ...rest, warnings, samples: buffer.sampleCount };
    await this.#checkDeletions(plan.stored.tenant, buffer);
    if (request.dry_run || buffer.isEmpty) return work;
    if (rest.replaced > 0 && this.#deps.hasOldMembers())
      throw refusal(
        "stored values cannot be replaced while a member runs release 0.5.0; finish the upgrade first",
      );
    // The group's owner reads this once it sees the block, and corrects these steps with this text from then on.
    const backfilled = {
      steps: [firstMs, lastMs] as const,
      rules: passesOf(plan, request.rules)
        .flat()
        .map(({ name }) => name),
    };
    await new RuleTexts(this.#deps.bucket).write({ plan, backfilled }, signal);
    const target = { directory, source: BACKFILL_SOURCE };
    return { ...work, block: await storeBlock(plan.stored, buffer, target, this.#deps) };
  }

  /** A series deletion that is still active would silently take the new samples too. */
  async #checkDeletions(tenant: string, buffer: SampleBuffer): Promise<void> {
    for (const deletion of await readDeletions(this.#deps.bucket, tenant)) {
      const cuts = new DeletedIntervals([deletion]).within(buffer);
      if (cuts.areNone) continue;
      for await (const set of buffer.batches()) {
        await pause(this.#deps.clock);
        for (let series = 0; series < set.seriesCount; series++) {
          if (cuts.of(set, series).length === 0) continue;
          throw refusal(pendingDeletionText(deletion));
        }
      }
    }
  }

  /** Whether this process' queries read the samples of these blocks. */
  async #areQueried(tenant: string, ulids: readonly string[]): Promise<boolean> {
    const { indexes, bucket } = this.#deps;
    if (ulids.length === 0 || unlisted(await indexes.get(tenant), ulids).length === 0) return true;
    for (const ulid of unlisted(await indexes.reload(tenant), ulids)) {
      // One that is gone has been compacted, while the backfill was interrupted.
      if (await bucket.attributes(blockFile(tenant, ulid, META_FILE))) return false;
    }
    return true;
  }
}

function unlisted({ blocks, hiddenBlocks = [] }: BucketIndex, ulids: readonly string[]): string[] {
  const listed = new Set(blocks.concat(hiddenBlocks).map(({ ulid }) => ulid));
  return ulids.filter((ulid) => !listed.has(ulid));
}

function advanced(cursor: Cursor, nextMs: number, block: string | undefined): Cursor {
  const outputs = cursor.outputs.concat(block ?? []).slice(-CURSOR_BLOCKS_MAX);
  if (nextMs <= cursor.last_ms) return { ...cursor, next_ms: nextMs, outputs };
  const inputs = cursor.inputs.concat(outputs).slice(-CURSOR_BLOCKS_MAX);
  return { ...cursor, pass: cursor.pass + 1, next_ms: cursor.first_ms, inputs, outputs: [] };
}

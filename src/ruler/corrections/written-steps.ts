/** A ruler that crashes has recorded some steps beyond its stored cursor. An edit must not apply to those. */
import type { ProcessMemory } from "../../base/process-memory.ts";
import { type GroupPlan, nextTimeMs } from "../plan.ts";
import { FLUSH_MS, type StateStore } from "../store/state-store.ts";
import { type CompareContext, readStored } from "./compare.ts";
import { recordingRules } from "./rule-texts.ts";
import { type Span, stepsIn, stepUpTo } from "./steps.ts";
import { withMemory } from "./window.ts";

export interface WrittenDependencies extends Pick<CompareContext, "stored" | "clock"> {
  readonly memory: ProcessMemory;
  readonly state: Pick<StateStore, "attempt">;
}

/** Returns the last evaluation time for which `plan` has results, from the stored cursor on. If storage fails, that is the cursor. */
export async function lastWrittenMs(
  plan: GroupPlan,
  cursorMs: number,
  signal: AbortSignal,
  { stored, clock, memory, state }: WrittenDependencies,
): Promise<number> {
  const { offsetMs } = plan;
  const untilMs = Math.min(clock.nowMs(), nextTimeMs(plan, cursorMs) + FLUSH_MS);
  let lastMs = cursorMs - offsetMs;
  const unknown = (): Span | undefined => stepsIn(plan, [lastMs + 1, untilMs - offsetMs]);
  await state.attempt("read the last owner's results", signal, async (limited) => {
    for (const rule of recordingRules(plan)) {
      const steps = unknown();
      if (steps === undefined) return;
      const found = await withMemory(memory, plan.stored.tenant, (reserve) =>
        readStored({ plan, rule }, steps, { stored, clock, reserve, signal: limited }),
      );
      for (const { samples } of found.values())
        for (const timeMs of samples.keys())
          if (stepUpTo(plan, timeMs) === timeMs) lastMs = Math.max(lastMs, timeMs);
    }
  });
  return lastMs + offsetMs;
}

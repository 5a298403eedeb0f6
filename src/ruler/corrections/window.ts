/** Decides how many steps are compared at once, and holds their memory. */
import type { ProcessMemory } from "../../base/process-memory.ts";
import { Claim } from "../memory.ts";
import type { GroupPlan } from "../plan.ts";
import { TooLarge } from "./expected.ts";
import type { Span } from "./steps.ts";

/** This is the compactor's largest block range: it never merges a block that crosses one. */
const DAY_MS = 86_400_000;
const FIRST_STEPS = 8;
const STEPS_MAX = 1_440;
const SAMPLES_WANTED = 200_000;
const DURATION_WANTED_MS = 3_000;
const GROWTH_MAX = 8;

export class WindowSize {
  #steps = FIRST_STEPS;

  /** Returns the times of the next window, which begins with `steps` and ends within the same UTC day. */
  firstOf({ intervalMs }: GroupPlan, [fromMs, toMs]: Span): Span {
    const dayEndMs = (Math.floor(fromMs / DAY_MS) + 1) * DAY_MS - 1;
    const steps = Math.min(
      this.#steps,
      Math.floor((Math.min(toMs, dayEndMs) - fromMs) / intervalMs) + 1,
    );
    return [fromMs, fromMs + (steps - 1) * intervalMs];
  }

  /** Learns from a window of this many steps, whose largest result had `seriesCount` series. */
  note(steps: number, seriesCount: number, durationMs: number): void {
    const byTime =
      durationMs > DURATION_WANTED_MS ? steps / 2 : Math.max(this.#steps, GROWTH_MAX * steps);
    // A query's time is mostly that of reading its range, so a slow rule gains nothing from tiny windows.
    const most = Math.min(STEPS_MAX, SAMPLES_WANTED / seriesCount, Math.max(FIRST_STEPS, byTime));
    this.#steps = Math.max(1, Math.floor(most));
  }

  /** Returns whether a window of this many steps that has failed should be tried again, with fewer. */
  shrinksAfter(error: unknown, steps: number): boolean {
    const isTimeout = (error as { code?: unknown } | undefined)?.code === "timeout";
    if (steps === 1 || !(isTimeout || error instanceof TooLarge)) return false;
    this.#steps = Math.ceil(steps / 4);
    return true;
  }
}

/** Runs work whose memory is in the tenant's account until it ends. `reserve` throws `TooLarge`. */
export async function withMemory<Result>(
  memory: ProcessMemory,
  tenant: string,
  run: (reserve: (bytes: number) => void) => Promise<Result>,
): Promise<Result> {
  const claim = new Claim(memory, "alerts", tenant);
  const reserve = (bytes: number): void => {
    if (claim.tryAdd(bytes, claim.bytes + bytes)) return;
    const { code, message } = claim.refusal("the past results of a rule", "narrow the rule");
    throw new TooLarge(code, message);
  };
  try {
    return await run(reserve);
  } finally {
    claim.set(0);
  }
}

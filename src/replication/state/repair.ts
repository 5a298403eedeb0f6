/** How far replica repair has come. */
import { codec, list, number, text } from "./codec.ts";

const DETAIL_LENGTH_MAX = 240;
const REPAIR_PHASES = ["off", "running", "waiting", "done"] as const;

export interface RepairState {
  readonly phase: (typeof REPAIR_PHASES)[number];
  /** From 0 to 100. */
  readonly percent: number;
  /** While waiting: why. */
  readonly detail: string;
}

export const REPAIR_FIELDS = {
  repair: codec<RepairState>({ key: "repair_state", parse: parseRepair, format: repairText }),
  /** Marks of the losses and requests since which it has compared everything with every peer. */
  copied: list("repair_copied"),
  /** While a gap or a request is open: a hash of all that decides who owns a key, as this ingester sees it. */
  repairOwners: text("repair_owners"),
  /** Marks of the losses that all ingesters have listed as copied. */
  closed: list("repair_closed"),
  /** Those of them that cost no exemplars or metadata either. */
  closedExemplars: list("repair_closed_exemplars"),
  /** Names its request to copy under-replicated samples; 0 while more of them may arrive. */
  repairRequest: number("repair_wanted"),
  /** The time from which its clock last stepped back. */
  clockStepMs: number("repair_clock_step_ms"),
};

function parseRepair(value: string): RepairState | undefined {
  const [, name, percent, detail = ""] = /^(\w+) (\d+)(?: (.*))?$/s.exec(value) ?? [];
  const phase = REPAIR_PHASES.find((known) => known === name);
  return phase && { phase, percent: Math.min(100, Number(percent)), detail };
}

function repairText({ phase, percent, detail }: RepairState): string {
  return `${phase} ${percent} ${detail.slice(0, DETAIL_LENGTH_MAX).toWellFormed()}`.trimEnd();
}

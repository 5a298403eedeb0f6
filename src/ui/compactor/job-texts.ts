import type { CompactorView, JobView, PlannedJob } from "./compactor-source.ts";

export const JOB_TEXT: Readonly<Record<JobView["kind"], string>> = {
  merge: "Merge",
  split: "Split by series or time",
  rewrite: "Rewrite without deleted or expired data",
  downsample: "Copy or downsample",
};

const OUTCOME_ADVICE: Readonly<Record<string, string>> = {
  "disk-full":
    "Out of disk space: give the compactor's directory (-compactor.data-dir) twice the size of the blocks of its largest job.",
  damaged:
    "A corrupt block is excluded from compaction when it fails again (it gets a no-compact-mark.json); its tenant's page then lists it.",
};

/** What to do about the jobs that wait for another try. */
export function failureAdvice({ waiting, finished }: CompactorView): string[] {
  const keys = new Set(waiting.map(({ tenant, key }) => `${tenant} ${key}`));
  const failed = finished.filter(({ tenant, job }) => keys.has(`${tenant} ${job.key}`));
  const outcomes = new Set(failed.map(({ outcome }) => outcome));
  return [
    "Nothing, if it happened once: jobs are retried automatically, and queries read the uncompacted blocks meanwhile.",
    ...[...outcomes].flatMap((outcome) => OUTCOME_ADVICE[outcome] ?? []),
  ];
}

export type JobState =
  | { readonly kind: "running"; readonly beganAtMs: number }
  | {
      readonly kind: "failed";
      readonly failures: number;
      readonly nextTryMs: number;
      readonly message: string;
    }
  | { readonly kind: "elsewhere" }
  | { readonly kind: "waiting"; readonly before: number };

/** `before`: jobs of this compactor for the tenant that come first. */
export function jobStates(
  tenant: string,
  jobs: readonly PlannedJob[],
  { running, waiting }: CompactorView,
): ReadonlyMap<PlannedJob, JobState> {
  const states = new Map<PlannedJob, JobState>();
  let before = 0;
  for (const job of jobs) {
    const isSame = (one: { readonly tenant: string }, key: string): boolean =>
      one.tenant === tenant && key === job.key;
    const run = running.find((one) => isSame(one, one.job.key));
    const failed = waiting.find((one) => isSame(one, one.key));
    if (run !== undefined) states.set(job, { kind: "running", beganAtMs: run.beganAtMs });
    else if (!job.isOurs) states.set(job, { kind: "elsewhere" });
    else if (failed !== undefined) states.set(job, { ...failed, kind: "failed" });
    else states.set(job, { kind: "waiting", before: before++ });
  }
  return states;
}

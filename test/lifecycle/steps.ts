/**
 * The steps of a tenant's life, as plain data. Times are relative to the moment of the step, and a step that does not apply does
 * nothing, so any sublist of a life is a life too.
 */
export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

export const TENANT = "t";
export const EXCLUDED_TENANT = "excluded";

/** The label `k` of a series. "h" has native histograms. */
export type Key = "a" | "b" | "h";
/** The external label `site`; "" is none. */
export type Site = "" | "eu" | "us";

export interface Series {
  readonly k: Key;
  readonly site: Site;
}

/** Each with its meaning, so that the model needs no PromQL. */
export const SELECTORS = {
  m: () => true,
  'm{k="b"}': ({ k }: Series) => k === "b",
  'm{k="h"}': ({ k }: Series) => k === "h",
  'm{site="us"}': ({ site }: Series) => site === "us",
  'm{site!="eu"}': ({ site }: Series) => site !== "eu",
  '{k=~"a|h",site=""}': ({ k, site }: Series) => k !== "b" && site === "",
};
export type Selector = keyof typeof SELECTORS;

/** The tenant's limits. Periods are in days, and 0 is unset. */
export interface Settings {
  readonly period: number;
  readonly raw: number;
  readonly fiveMinutes: number;
  readonly hour: number;
  readonly series: readonly (readonly [Selector, number])[];
  readonly downsampling: boolean;
  readonly shards: number;
}

export const KEEP_ALL: Settings = {
  period: 0,
  raw: 0,
  fiveMinutes: 0,
  hour: 0,
  series: [],
  downsampling: false,
  shards: 0,
};

export interface BlockStep {
  readonly do: "block";
  /** "slow copy": files with old modification times, and meta.json at the next "finish copy". */
  readonly via: "copy" | "slow copy" | "upload";
  readonly keys: readonly Key[];
  readonly endsHoursAgo: number;
  readonly hours: number;
  readonly site?: Site;
  /** `thanos.source`. Absent: "sidecar". */
  readonly source?: string;
  /** It has the same `compaction.sources` as all other such blocks. */
  readonly sharesSources?: boolean;
  readonly ulidAheadHours?: number;
}

/** Strikes at a process's call of the bucket with this number, counted from 0. */
export type Interruption =
  | { readonly by: "crash" | "lost response"; readonly atWrite: number }
  | { readonly by: "errors"; readonly atCall: number; readonly count: number }
  | { readonly by: "pause"; readonly atWrite: number; readonly meanwhile: Step };

export interface RunStep {
  readonly do: "compact" | "clean" | "round";
  readonly afterHours?: number;
  /** Of the two compactors. Absent: the first. */
  readonly on?: 0 | 1;
  readonly interruption?: Interruption;
}

export type Damage = "chunks" | "index" | "meta.json" | "no meta.json" | "no index";
/** What an operator does to a block by hand. */
export type Meddling = "move out" | "tombstones" | "mark" | "future mark";
/** The modules that read the bucket index. */
export const READERS = ["queryFrontend", "querier", "storeGateway"] as const;
export type Reader = (typeof READERS)[number];
export type Foreign = "uploads" | "root block" | "in tenant" | "excluded tenant";

/** Finest first. */
export const RESOLUTIONS = ["raw", "fiveMinutes", "hour"] as const;
export type Resolution = (typeof RESOLUTIONS)[number];

/** `pick` chooses among the blocks that qualify, modulo their number. */
export type Step =
  | BlockStep
  | RunStep
  | { readonly do: "push"; readonly keys: readonly Key[]; readonly hoursAgo: readonly number[] }
  | { readonly do: "flush"; readonly interruption?: Interruption }
  | { readonly do: "finish copy" }
  | { readonly do: "wait"; readonly minutes: number }
  | { readonly do: "settings"; readonly change: Partial<Settings> }
  | { readonly do: "undo settings" }
  | {
      readonly do: "delete series";
      readonly selector: Selector;
      /** From and until. Absent: all so far. */
      readonly hoursAgo?: readonly [number, number];
    }
  | { readonly do: "abandon deletions" }
  | { readonly do: "delete tenant"; readonly on?: 0 | 1 }
  | { readonly do: "unmark" }
  | { readonly do: "copy again"; readonly pick: number }
  | { readonly do: "damage"; readonly what: Damage; readonly pick: number }
  | { readonly do: "damage deletions" }
  | { readonly do: "damage bucket index" }
  | { readonly do: "lose successor"; readonly pick: number }
  | { readonly do: "restore sources"; readonly pick: number }
  /** Of the unmarked blocks. Only after a rest does the model know which samples it has. */
  | { readonly do: "back up"; readonly afterRest: boolean }
  | {
      readonly do: "restore backup";
      readonly pick: number;
      readonly resolutions: readonly Resolution[];
    }
  /** Between two rests, on all samples of all raw blocks. Only for lives in which those are all the samples there are. */
  | { readonly do: "tombstones" }
  | { readonly do: "repair" }
  /** Both end with a cleanup, whose index the readers that do not lag load at once. */
  | { readonly do: "meddle"; readonly how: Meddling; readonly pick: number }
  | { readonly do: "put back" }
  /** It keeps its present index until it catches up. */
  | { readonly do: "lag"; readonly reader: Reader }
  | { readonly do: "catch up"; readonly reader?: Reader }
  | { readonly do: "new panel" }
  | { readonly do: "outage"; readonly minutes: number }
  | { readonly do: "restart server" }
  | { readonly do: "restart compactor"; readonly on?: 0 | 1; readonly emptyRuntimeFile?: boolean }
  | { readonly do: "clock"; readonly on?: 0 | 1; readonly aheadMinutes: number }
  /** Flushes, deletes the tenant, and takes that back within the delay. */
  | { readonly do: "delete and restore tenant"; readonly meanwhile: readonly Step[] }
  | { readonly do: "server clock"; readonly aheadMinutes: number }
  | { readonly do: "plant"; readonly what: Foreign }
  /** Ends all faults, and runs the compactors until they have nothing to do and queries know of it. */
  | { readonly do: "rest" };

export interface Life {
  /** Of ULIDs and jitter. */
  readonly seed: number;
  /** Hour of the day at which it begins. */
  readonly hour?: number;
  readonly settings?: Partial<Settings>;
  /** Queries use `max_source_resolution=auto` instead of raw data. */
  readonly isAuto?: boolean;
  /** The excluded tenant is missing from `enabled_tenants` instead of listed in `disabled_tenants`. */
  readonly hasEnabledList?: boolean;
  /** Time passes in strides of under an hour while the ingester has data. Otherwise a leap looks like a suspension to it. */
  readonly isAwake?: boolean;
  readonly steps: readonly Step[];
}

/** The product broke an invariant. */
export class Violation extends Error {
  /** The same for failures of one kind: shrinking keeps it. */
  readonly kind: string;

  constructor(kind: string, details: string) {
    super(`${kind}: ${details}`);
    this.kind = kind;
  }
}

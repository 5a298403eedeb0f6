/** What a ruler stores so that another can continue its work (docs/internals/formats/ruler.md). */
import * as z from "zod";
import { jsonParts } from "../../base/json-parts.ts";
import type { Work } from "../../base/work.ts";
import type { Label, Labels } from "../../model/labels.ts";
import { parseItems } from "./alert-json.ts";

/** Resolved if it has `resolvedAtMs`, else firing if it has `firedAtMs`, else pending. */
export interface StoredAlert {
  readonly labels: Labels;
  readonly annotations: Labels;
  /** The alert's value, formatted as the API shows it. */
  readonly value: string;
  readonly activeAtMs: number;
  readonly firedAtMs?: number | undefined;
  readonly resolvedAtMs?: number | undefined;
  readonly keepFiringSinceMs?: number | undefined;
  /** Set only in the bucket, to mark an alert that is not sent because its rule keeps failing. */
  readonly expiresAtMs?: number | undefined;
}

export interface AlertState {
  readonly evaluatedAtMs: number;
  /** Every alerting rule of the group, in order. */
  readonly rules: readonly {
    readonly name: string;
    readonly labels: Labels;
    readonly expr?: string | undefined;
    readonly alerts: readonly StoredAlert[];
    /** Set only if the rule's last result is older than the group's. It is 0 if the rule has had no result. */
    readonly evaluatedAtMs?: number | undefined;
  }[];
  /** These alerts were sent while writes failed. They began as a copy of the group's own at `fromMs`. */
  readonly provisional?: (AlertState & { readonly fromMs: number }) | undefined;
}

/** How far a group has come, and with which settings. */
export interface Cursor {
  /** Every evaluation up to this time is done. */
  readonly timeMs: number;
  /** The group's limit on series and alerts, or 0 for none. */
  readonly limit: number;
  readonly offsetMs: number;
  /** Release 0.3.0 stores it only for groups with alerting rules. */
  readonly intervalMs?: number | undefined;
  /** The `evaluatedAtMs` of the stored alerts, if there are any. */
  readonly alertsMs?: number | undefined;
  readonly corrections?: StoredCorrections | undefined;
}

/** The cursors of a tenant's groups, by group ID. */
export type Progress = ReadonlyMap<string, Cursor>;

/** A stored time that is further in the future is from a wrong clock. */
export const CLOCK_AHEAD_MS_MAX: number = 2 * 60_000;

const label = z.object({ name: z.string(), value: z.string() });
const labels = z.array(label);
const time = z.int();

const storedAlert = z.object({
  labels,
  annotations: labels,
  value: z.string(),
  activeAtMs: time,
  firedAtMs: time.optional(),
  resolvedAtMs: time.optional(),
  keepFiringSinceMs: time.optional(),
  expiresAtMs: time.optional(),
});

/** With indexes in place of the items of lists: see `parseItems`. */
const outline = z.object({
  version: z.literal(1),
  evaluatedAtMs: time,
  provisional: z.tuple([time, time]).optional(),
  rules: z.array(
    z.object({
      name: z.string(),
      labels: z.array(z.int()),
      expr: z.string().optional(),
      evaluatedAtMs: time.optional(),
      alerts: z.array(z.int()),
      isProvisional: z.boolean().optional(),
    }),
  ),
});

const span = z.tuple([time, time]).readonly();

/** corrections/ledger.ts explains the fields. */
const corrections = z.object({
  /** Of several rulers' ledgers of a group, the one that was saved last counts. */
  savedMs: z.number(),
  checkedMs: z.number(),
  blocksMs: z.number(),
  firstMs: z.number(),
  settledMs: z.number().optional(),
  /** These are the tenants that the group reads, if it is federated. */
  sources: z.array(z.string()).optional(),
  otherSteps: z
    .array(z.tuple([time, z.int().positive()]).readonly())
    .readonly()
    .optional(),
  /** The group was removed at this time. */
  removedMs: z.number().optional(),
  blind: z.tuple([z.number(), z.number()]).readonly().optional(),
  versions: z.array(
    z.object({
      id: z.string().regex(/^[\w-]+$/),
      fromMs: z.number(),
      toMs: z.number().optional(),
      endedMs: z.number().optional(),
      isStored: z.boolean().optional(),
      isInherited: z.boolean().optional(),
      /** The keys are positions among the version's recording rules. */
      dirty: z.record(z.string(), z.array(span).readonly()).optional(),
      isSure: z.boolean().optional(),
      order: z
        .object({
          later: z.array(
            z.object({ reader: z.string(), name: z.string(), labels: labels.readonly() }),
          ),
          toMs: z.number().optional(),
        })
        .optional(),
    }),
  ),
  notes: z
    .array(
      z.object({
        rule: z.string(),
        fromMs: time,
        toMs: time,
        reason: z.string(),
        atMs: z.number(),
      }),
    )
    .optional(),
});

export type StoredCorrections = z.infer<typeof corrections>;

const progress = z.object({
  version: z.literal(1),
  groups: z.record(z.string(), time),
  limits: z.record(z.string(), z.number()).optional(),
  offsets: z.record(z.string(), z.number()).optional(),
  intervals: z.record(z.string(), z.int().positive()).optional(),
  alerts: z.record(z.string(), z.number()).optional(),
  corrections: z.record(z.string(), z.unknown()).optional(),
});

export function* encodeAlertState(state: AlertState): Work<Uint8Array> {
  const { evaluatedAtMs, rules, provisional: sent } = state;
  const copies = sent?.rules.map((rule) => ({ ...rule, isProvisional: true })) ?? [];
  const provisional = sent && [sent.fromMs, sent.evaluatedAtMs];
  const json = { version: 1, evaluatedAtMs, provisional, rules: rules.concat(copies) };
  return Buffer.concat(yield* jsonParts(json, ["rules", "alerts"]));
}

/** The decoders throw an Error on anything else than this version's JSON. */
export function* decodeAlertState(bytes: Uint8Array): Work<AlertState> {
  const items: unknown[] = [];
  const alerts = new Map<number, StoredAlert>();
  // Alerts share equal labels, as they did before they were stored.
  const pairs = new Map<string, Map<string, Label>>();
  const shared = (one: Label): Label => {
    const byValue = pairs.get(one.name) ?? new Map<string, Label>();
    pairs.set(one.name, byValue);
    if (!byValue.has(one.value)) byValue.set(one.value, one);
    return byValue.get(one.value) ?? one;
  };
  const rest = yield* parseItems(bytes, (item) => {
    if (!Object.hasOwn(item as object, "activeAtMs")) return void items.push(item);
    const alert = storedAlert.parse(item);
    alert.labels = alert.labels.map(shared);
    alerts.set(items.push(undefined) - 1, alert);
  });
  const { evaluatedAtMs, provisional, rules } = outline.parse(rest);
  const rulesOf = (areProvisional: boolean): AlertState["rules"] =>
    rules
      .filter(({ isProvisional = false }) => isProvisional === areProvisional)
      .map((rule) => ({
        ...rule,
        labels: rule.labels.map((at) => label.parse(items[at])),
        alerts: rule.alerts.map((at) => alerts.get(at) ?? storedAlert.parse(items[at])),
      }));
  return {
    evaluatedAtMs,
    rules: rulesOf(false),
    ...(provisional && {
      provisional: { fromMs: provisional[0], evaluatedAtMs: provisional[1], rules: rulesOf(true) },
    }),
  };
}

/** Joins text, because objects with thousands of keys would hold the thread several times as long. */
export function encodeProgress(all: Progress): Uint8Array {
  const maps = { groups: "", limits: "", offsets: "", intervals: "", alerts: "", corrections: "" };
  for (const [id, { timeMs, limit, offsetMs, intervalMs, alertsMs, corrections: ledger }] of all) {
    const key = `,${JSON.stringify(id)}:`;
    maps.groups += key + timeMs;
    if (limit > 0) maps.limits += key + limit;
    if (offsetMs !== 0) maps.offsets += key + offsetMs;
    if (intervalMs !== undefined) maps.intervals += key + intervalMs;
    if (alertsMs !== undefined) maps.alerts += key + alertsMs;
    if (ledger !== undefined) maps.corrections += key + JSON.stringify(ledger);
  }
  const fields = Object.entries(maps)
    .filter(([name, text]) => name === "groups" || text !== "")
    .map(([name, text]) => `"${name}":{${text.slice(1)}}`);
  return Buffer.from(`{"version":1,${fields.join()}}`);
}

export function decodeProgress(bytes: Uint8Array): Progress {
  const stored = progress.parse(JSON.parse(new TextDecoder().decode(bytes)));
  return new Map(
    Object.entries(stored.groups).map(([id, timeMs]) => [
      id,
      {
        timeMs,
        limit: stored.limits?.[id] ?? 0,
        offsetMs: stored.offsets?.[id] ?? 0,
        intervalMs: stored.intervals?.[id],
        alertsMs: stored.alerts?.[id],
        // An invalid ledger must not cost the cursors.
        ...(stored.corrections?.[id] !== undefined && {
          corrections: corrections.safeParse(stored.corrections[id]).data,
        }),
      },
    ]),
  );
}

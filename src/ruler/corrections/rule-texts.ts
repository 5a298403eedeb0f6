/** Keeps the versions of a group in the bucket, so that old steps are corrected with the text that made them (docs/internals/formats/ruler.md). */
import { createHash } from "node:crypto";
import * as z from "zod";
import { tryParseJson } from "../../base/parse-json.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import type { GroupPlan } from "../plan.ts";
import type { Rule } from "../rules/types.ts";
import { nameIdOf } from "../store/source.ts";
import { TEXTS } from "../store/state-store.ts";
import type { Span } from "./steps.ts";

/** A backfill has put this text in force for some steps of some rules. */
export interface Backfilled {
  readonly steps: Span;
  readonly rules: readonly string[];
}

export interface RuleText {
  readonly plan: GroupPlan;
  readonly backfilled?: Backfilled | undefined;
}

export interface ListedText {
  readonly nameId: string;
  readonly id: string;
  readonly modifiedMs: number;
}

const BACKFILL_PREFIX = "backfill-";
const TEXT_BYTES_MAX = 64 << 20;

const TEXT = z.object({
  version: z.literal(1),
  intervalMs: z.int().positive(),
  phaseMs: z.int(),
  offsetMs: z.int(),
  limit: z.number(),
  sourceTenants: z.array(z.string()),
  rules: z.array(
    z.object({
      kind: z.enum(["record", "alert"]),
      name: z.string(),
      expr: z.string(),
      labels: z.array(z.object({ name: z.string(), value: z.string() })),
    }),
  ),
  backfilled: z
    .object({ steps: z.tuple([z.int(), z.int()]), rules: z.array(z.string()) })
    .optional(),
});

export function recordingRules({ rules }: GroupPlan): Rule[] {
  return rules.filter(({ kind }) => kind === "record");
}

/** Texts that record the same have the same ID. */
export function textId({ plan, backfilled }: RuleText): string {
  const json = encoded({ plan: { ...plan, rules: recordingRules(plan) }, backfilled });
  const digest = createHash("sha256").update(json).digest("hex").slice(0, 16);
  return backfilled === undefined ? digest : BACKFILL_PREFIX + digest;
}

export function isBackfillId(id: string): boolean {
  return id.startsWith(BACKFILL_PREFIX);
}

function encoded({ plan, backfilled }: RuleText): string {
  const { intervalMs, phaseMs, offsetMs, limit, stored } = plan;
  const rules = plan.rules.map(({ kind, name, expr, labels }) => ({ kind, name, expr, labels }));
  const settings = {
    intervalMs,
    phaseMs,
    offsetMs,
    limit,
    sourceTenants: stored.group.sourceTenants,
  };
  return JSON.stringify({ version: 1, ...settings, rules, backfilled });
}

/** Every method rejects if the bucket fails. */
export class RuleTexts {
  readonly #bucket: Bucket;

  constructor(bucket: Bucket) {
    this.#bucket = bucket;
  }

  async write(text: RuleText, signal: AbortSignal): Promise<void> {
    await this.#bucket.put(textKey(text.plan, textId(text)), Buffer.from(encoded(text)), signal);
  }

  /** Returns undefined if the text is gone or invalid. `current` gives it the group's name and limits. */
  async read(current: GroupPlan, id: string, signal: AbortSignal): Promise<RuleText | undefined> {
    const bytes = await this.#bucket.get(textKey(current, id), TEXT_BYTES_MAX, signal);
    const text = TEXT.safeParse(bytes && tryParseJson(new TextDecoder().decode(bytes))).data;
    if (text === undefined) return undefined;
    const { intervalMs, phaseMs, offsetMs, limit, sourceTenants, backfilled } = text;
    const rules = text.rules.map((rule) => ({
      ...rule,
      forMs: 0,
      keepFiringForMs: 0,
      annotations: [],
    }));
    const stored = { ...current.stored, group: { ...current.stored.group, sourceTenants, rules } };
    return {
      plan: { ...current, stored, rules, intervalMs, phaseMs, offsetMs, limit },
      backfilled,
    };
  }

  async backfills(tenant: string, signal: AbortSignal): Promise<ListedText[]> {
    const found: ListedText[] = [];
    for await (const { key, attributes } of this.#bucket.list(`${TEXTS}${tenant}/`, { signal })) {
      const [, nameId, id] = /^(.*)\.([\w-]+)\.json$/.exec(key.slice(TEXTS.length)) ?? [];
      if (nameId === undefined || id === undefined || !isBackfillId(id)) continue;
      found.push({ nameId, id, modifiedMs: attributes?.modifiedMs ?? 0 });
    }
    return found;
  }
}

export function textKey({ stored }: GroupPlan, id: string): string {
  return `${TEXTS}${nameIdOf(stored.id)}.${id}.json`;
}

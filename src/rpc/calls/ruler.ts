import * as z from "zod";
import type { Alertmanagers } from "../../query/rules-service.ts";
import type { Calls } from "../http/call.ts";
import { jsonRequest, jsonResponse, NO_CONTENT, TENANT_ONLY } from "../http/codecs.ts";
import { base64, parsed, texts } from "../http/messages.ts";
import type {
  ConfigRequest,
  ConfigResponse,
  GroupProgress,
  RuleConfigService,
  RulerClient,
  StatusRequest,
  StatusResponse,
} from "../ruler.ts";

const statusRequest = z.object({
  filter: z.object({
    type: z.enum(["", "alert", "record"]),
    files: texts,
    groups: texts,
    rules: texts,
    excludeAlerts: z.boolean(),
  }),
  known: texts.optional(),
});

/** Only what the caller reads is checked. The rest is passed on, so a newer ruler can add fields. */
const statusResponse = z.object({
  groups: z.array(
    z.object({
      id: z.string(),
      status: z.looseObject({
        name: z.string(),
        file: z.string(),
        lastEvaluation: z.string(),
        rules: z.array(z.looseObject({ labels: z.record(z.string(), z.string()) })),
      }),
    }),
  ),
  ids: texts,
  problems: texts,
});

const ruleProgress = z.object({
  name: z.string(),
  owedMs: z.number(),
  missed: z.array(z.object({ fromMs: z.number(), toMs: z.number(), depth: z.number() })).optional(),
});

/** The entries of `rules` differ only in their names. */
const progressResponse = z
  .array(z.object({ id: z.string(), rules: z.array(ruleProgress) }))
  .transform((groups): GroupProgress[] =>
    groups.map(({ id, rules }) => ({
      id,
      ruleNames: rules.map(({ name }) => name),
      owedMs: rules[0]?.owedMs ?? Infinity,
      gap: rules[0]?.missed?.at(-1),
    })),
  );

const syncRequest = z.object({
  changed: z.object({ namespace: z.string(), name: z.string().optional() }).optional(),
});

const textSet = texts.transform((items) => new Set(items));

const configRequest = z.object({
  // Only a listing with `owners` leads to a `try-` action. A ruler of 0.5.0 that gets one refuses it.
  action: z.enum(["get", "put", "remove", "try-put", "try-remove"]),
  namespace: z.string().optional(),
  group: z.string().optional(),
  body: base64,
  owner: z.string().optional(),
  added: z.object({ all: z.number(), here: z.number() }).optional(),
  overrides: texts,
  caller: z.object({ name: z.string(), scopes: textSet, tenants: textSet }).optional(),
});

const configResponse = z.object({
  yaml: z.string().exactOptional(),
  owners: z
    .array(z.object({ namespace: z.string(), group: z.string(), owner: z.string() }))
    .exactOptional(),
  protectedNamespaces: texts.exactOptional(),
  warnings: texts.exactOptional(),
});

export const RULER_CALLS: Calls<RulerClient> = {
  status: {
    path: "ruler/status",
    operation: "/ruler.Ruler/Rules",
    timeoutMs: 5_000,
    request: jsonRequest<StatusRequest>(statusRequest),
    response: jsonResponse(statusResponse.transform((all) => all as unknown as StatusResponse)),
  },
  sync: {
    path: "ruler/sync",
    operation: "/ruler.Ruler/SyncRules",
    timeoutMs: 2_000,
    request: {
      forTenant: true,
      encode: ([tenant, changed]) => ({ tenant, body: JSON.stringify({ changed }) }),
      decode: ({ tenant, body }) => [tenant, parsed("request", syncRequest, body).changed],
    },
    response: NO_CONTENT,
  },
  progress: {
    path: "ruler/progress",
    operation: "/ruler.Ruler/Progress",
    timeoutMs: 5_000,
    request: TENANT_ONLY,
    response: jsonResponse<readonly GroupProgress[]>(progressResponse, (groups) =>
      groups.map(({ id, ruleNames, owedMs, gap }) => ({
        id,
        rules: ruleNames.map((name) => ({ name, owedMs, missed: gap && [gap] })),
      })),
    ),
  },
  alertmanagers: {
    path: "ruler/alertmanagers",
    operation: "/ruler.Ruler/Alertmanagers",
    timeoutMs: 10_000,
    request: TENANT_ONLY,
    response: jsonResponse<Alertmanagers>(z.object({ urls: texts, warnings: texts })),
  },
};

/** Served apart from the other calls, because the configuration API in turn needs all rulers. */
export const RULE_CONFIG_CALLS: Calls<RuleConfigService> = {
  config: {
    path: "ruler/config",
    operation: "/ruler.Ruler/Config",
    timeoutMs: 60_000,
    request: jsonRequest<ConfigRequest>(configRequest, ({ body, caller, ...names }) => ({
      ...names,
      body: Buffer.from(body).toString("base64"),
      caller: caller && {
        name: caller.name,
        scopes: [...caller.scopes],
        tenants: [...caller.tenants],
      },
    })),
    response: jsonResponse<ConfigResponse>(configResponse),
  },
};

export const ALL_RULER_CALLS: Calls<RulerClient & RuleConfigService> = {
  ...RULER_CALLS,
  ...RULE_CONFIG_CALLS,
};

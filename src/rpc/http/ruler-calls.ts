/** Both ends of the calls to a ruler. */
import type { Registry } from "prom-client";
import * as z from "zod";
import type { Clock } from "../../base/clock.ts";
import { type CallMetrics, rulerCallMetrics } from "../metrics.ts";
import type { GroupProgress, RuleConfigService, RulerClient } from "../ruler.ts";
import { ConnectionPool } from "./connection-pool.ts";
import { parsed } from "./messages.ts";
import { observedCall } from "./observed-call.ts";
import type { RpcClientOptions } from "./options.ts";
import { RULER_PATHS } from "./protocol.ts";
import { JSON_MAX_BYTES } from "./response-json.ts";
import { bodyOf } from "./responses.ts";
import type { RpcConnection } from "./rpc-connection.ts";
import type { RpcRoute } from "./rpc-route.ts";

interface Kind {
  readonly path: string;
  readonly operation: string;
  readonly timeoutMs: number;
}

const STATUS = { path: RULER_PATHS.status, operation: "/ruler.Ruler/Rules", timeoutMs: 5_000 };
const CONFIG = { path: RULER_PATHS.config, operation: "/ruler.Ruler/Config", timeoutMs: 60_000 };
const ALERTMANAGERS = {
  path: RULER_PATHS.alertmanagers,
  operation: "/ruler.Ruler/Alertmanagers",
  timeoutMs: 10_000,
};
const SYNC = { path: RULER_PATHS.sync, operation: "/ruler.Ruler/SyncRules", timeoutMs: 2_000 };
const PROGRESS = {
  path: RULER_PATHS.progress,
  operation: "/ruler.Ruler/Progress",
  timeoutMs: 5_000,
};

const texts = z.array(z.string());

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

const alertmanagersResponse = z.object({ urls: texts, warnings: texts });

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

/** Release 0.4.0 requires these fields, but does not use them. */
const UNUSED_PROGRESS = { missedMs: 0, pauseMs: 0, isStuck: false, isDelayed: false };

const textSet = texts.transform((items) => new Set(items));

const configRequest = z.object({
  action: z.enum(["get", "put", "remove"]),
  namespace: z.string().optional(),
  group: z.string().optional(),
  body: z.string().transform((text) => Buffer.from(text, "base64")),
  overrides: texts,
  caller: z.object({ name: z.string(), scopes: textSet, tenants: textSet }).optional(),
});

const configResponse = z.object({
  yaml: z.string().optional(),
  protectedNamespaces: texts.optional(),
  warnings: texts.optional(),
});

function route({ path, operation }: Kind, handle: RpcRoute["handle"]): RpcRoute {
  return { method: "POST", path, operation, forTenant: true, handle };
}

export function rulerRoutes(ruler: RulerClient): RpcRoute[] {
  return [
    route(STATUS, async ({ tenant, body, signal }) => {
      const response = await ruler.status(tenant, parsed("request", statusRequest, body), signal);
      return { kind: "json", text: JSON.stringify(response) };
    }),
    route(SYNC, async ({ tenant }) => {
      await ruler.sync(tenant);
      return { kind: "done" };
    }),
    route(PROGRESS, async ({ tenant }) => {
      const groups = (await ruler.progress(tenant)).map(({ id, ruleNames, owedMs, gap }) => ({
        id,
        rules: ruleNames.map((name) => ({
          ...UNUSED_PROGRESS,
          name,
          owedMs,
          missed: gap && [gap],
        })),
      }));
      return { kind: "json", text: JSON.stringify(groups) };
    }),
    route(ALERTMANAGERS, async ({ tenant }) => {
      return { kind: "json", text: JSON.stringify(await ruler.alertmanagers(tenant)) };
    }),
  ];
}

/** Apart from `rulerRoutes`, because the configuration API in turn needs all rulers. */
export function rulerConfigRoute(api: RuleConfigService): RpcRoute {
  return route(CONFIG, async ({ tenant, body }) => {
    const request = parsed("request", configRequest, body);
    return { kind: "json", text: JSON.stringify(await api.config(tenant, request)) };
  });
}

export class RulerPool extends ConnectionPool<RulerClient & RuleConfigService> {
  readonly #metrics: CallMetrics;

  constructor(
    options: () => RpcClientOptions,
    deps: { readonly clock: Clock; readonly registry: Registry },
  ) {
    super("ruler", options, deps.clock);
    this.#metrics = rulerCallMetrics(deps.registry);
  }

  protected clientOn(
    http: RpcConnection,
    options: RpcClientOptions,
  ): RulerClient & RuleConfigService {
    const observer = { peer: http.peer, clock: this.clock, metrics: this.#metrics };
    const responseMaxBytes = Math.min(options.responseSizeMaxBytes, JSON_MAX_BYTES);
    const call = <Result>(
      kind: Kind,
      { request, ...rest }: { tenant: string; request: object; signal?: AbortSignal },
      schema?: z.ZodType,
    ): Promise<Result> =>
      observedCall(
        observer,
        kind.operation,
        () => http.call({ ...kind, ...rest, body: JSON.stringify(request), responseMaxBytes }),
        (response) => (schema && parsed("response", schema, bodyOf(response))) as Result,
      );
    return {
      status: (tenant, request, signal) =>
        call(STATUS, { tenant, request, signal }, statusResponse),
      sync: (tenant) => call(SYNC, { tenant, request: {} }),
      progress: (tenant) => call(PROGRESS, { tenant, request: {} }, progressResponse),
      alertmanagers: (tenant) =>
        call(ALERTMANAGERS, { tenant, request: {} }, alertmanagersResponse),
      config: (tenant, { body, caller, ...names }) => {
        const request = {
          ...names,
          body: Buffer.from(body).toString("base64"),
          caller: caller && {
            name: caller.name,
            scopes: [...caller.scopes],
            tenants: [...caller.tenants],
          },
        };
        return call(CONFIG, { tenant, request }, configResponse);
      },
    };
  }
}

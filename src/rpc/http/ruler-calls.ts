/** Both ends of the calls to a ruler. */
import type { Registry } from "prom-client";
import { z } from "zod";
import type { Clock } from "../../base/clock.ts";
import { type CallMetrics, rulerCallMetrics } from "../metrics.ts";
import type { RulerClient, StatusResponse } from "../ruler.ts";
import { ClientPool } from "./client-pool.ts";
import { parsed } from "./messages.ts";
import { observedCall } from "./observed-call.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import { RULER_PATHS } from "./protocol.ts";
import { JSON_MAX_BYTES } from "./response-json.ts";
import { bodyOf } from "./responses.ts";
import { RpcConnection } from "./rpc-connection.ts";
import type { RpcRoute } from "./rpc-route.ts";

const STATUS = { path: RULER_PATHS.status, operation: "/ruler.Ruler/Rules", timeoutMs: 5_000 };
const SYNC = { path: RULER_PATHS.sync, operation: "/ruler.Ruler/SyncRules", timeoutMs: 2_000 };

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

export function rulerRoutes(ruler: RulerClient): RpcRoute[] {
  const route = (
    { path, operation }: Pick<RpcRoute, "path" | "operation">,
    handle: RpcRoute["handle"],
  ): RpcRoute => ({
    method: "POST",
    path,
    operation,
    forTenant: true,
    handle,
  });
  return [
    route(STATUS, async ({ tenant, body, signal }) => {
      const response = await ruler.status(tenant, parsed("request", statusRequest, body), signal);
      return { kind: "json", text: JSON.stringify(response) };
    }),
    route(SYNC, async ({ tenant }) => {
      await ruler.sync(tenant);
      return { kind: "done" };
    }),
  ];
}

interface Entry {
  readonly http: RpcConnection;
  readonly client: RulerClient;
}

export class RulerPool extends ClientPool<Entry> {
  readonly #options: () => RpcClientOptions;
  readonly #clock: Clock;
  readonly #metrics: CallMetrics;

  constructor(
    options: () => RpcClientOptions,
    deps: { readonly clock: Clock; readonly registry: Registry },
  ) {
    super();
    this.#options = options;
    this.#clock = deps.clock;
    this.#metrics = rulerCallMetrics(deps.registry);
  }

  /** An instance that moved to another address gets a new client. */
  clientFor(peer: Peer): RulerClient {
    const known = this.entries.get(peer.instanceId);
    if (known?.http.peer.address === peer.address) return known.client;
    const http = new RpcConnection({ ...peer, component: "ruler" }, this.#options(), this.#clock);
    const observer = { peer: http.peer, clock: this.#clock, metrics: this.#metrics };
    const responseMaxBytes = Math.min(this.#options().responseSizeMaxBytes, JSON_MAX_BYTES);
    const client: RulerClient = {
      status: (tenant, request, signal) =>
        observedCall(
          observer,
          STATUS.operation,
          () =>
            http.call({
              ...STATUS,
              tenant,
              body: JSON.stringify(request),
              responseMaxBytes,
              signal,
            }),
          (response) =>
            parsed("response", statusResponse, bodyOf(response)) as unknown as StatusResponse,
        ),
      sync: (tenant) =>
        observedCall(
          observer,
          SYNC.operation,
          () => http.call({ ...SYNC, tenant, body: "{}", responseMaxBytes }),
          () => undefined,
        ),
    };
    this.replace(peer.instanceId, { http, client });
    return client;
  }
}

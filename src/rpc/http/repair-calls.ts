/** Both sides of replica repair over HTTP. */
import * as z from "zod";
import type { Clock } from "../../base/clock.ts";
import {
  type ExemplarPage,
  type ExemplarPageRequest,
  PAGE_SERIES_MAX,
  type RepairPage,
  type RepairPageRequest,
  type RepairPeer,
  type RepairPlan,
  type RepairPlanRequest,
} from "../repair.ts";
import { parsed } from "./messages.ts";
import type { RpcClientOptions } from "./options.ts";
import type { Peer } from "./peer-error.ts";
import { PROTOCOL_VERSION } from "./protocol.ts";
import { JSON_MAX_BYTES, responseJson } from "./response-json.ts";
import { bodyOf, failureOf, preambleOf, seriesOf, withPeer } from "./responses.ts";
import { type OutgoingCall, RpcConnection, type RpcResponse } from "./rpc-connection.ts";
import type { RpcRoute } from "./rpc-route.ts";

const PLAN_PATH = `/rpc/v${PROTOCOL_VERSION}/ingester/repair-plan`;
const PAGE_PATH = `/rpc/v${PROTOCOL_VERSION}/ingester/repair-page`;
const EXEMPLARS_PATH = `/rpc/v${PROTOCOL_VERSION}/ingester/repair-exemplars`;

/** A page takes milliseconds. A hung peer delays repair from the others for this long. */
const PAGE_TIMEOUT_MS = 30_000;

const count = z.int().nonnegative();
const cursor = z.object({ part: z.string(), at: count }).optional();
const times = { minTimeMs: z.number(), maxTimeMs: z.number() };

const planRequest = z.object({ sinceMs: z.number(), rangeMs: z.int().positive() });
const plan = z.object({
  nowMs: z.number(),
  tasks: z.array(z.object({ tenant: z.string(), ...times, seriesCount: count })),
  exemplarTenants: z.array(z.string()).optional(),
  appliedDeletions: z.array(z.tuple([z.string(), z.array(z.string())])).optional(),
});
const pageRequest = z.object({
  sinceMs: z.number(),
  ...times,
  keyRanges: z.array(z.uint32()),
  seriesMax: count.min(1).max(PAGE_SERIES_MAX),
  cursor,
});
const pagePreamble = z.object({
  scannedSeries: count,
  createdAtMs: z.number(),
  isShipped: z.boolean().optional(),
  next: cursor,
});
const exemplarRequest = z.object({ afterMs: z.number(), afterMetric: z.string().optional() });
const exemplarPage = z.object({
  createdAtMs: count,
  records: z.array(z.object({ type: count, timeMs: count, batch: z.string() })),
  next: exemplarRequest.optional(),
});

export function repairRoutes(source: RepairPeer): RpcRoute[] {
  return [
    {
      method: "POST",
      path: PLAN_PATH,
      operation: "/muninn.Ingester/RepairPlan",
      forTenant: false,
      handle: async ({ body, signal }) => ({
        kind: "json",
        text: responseJson(await source.plan(parsed("request", planRequest, body), signal)),
      }),
    },
    {
      method: "POST",
      path: PAGE_PATH,
      operation: "/muninn.Ingester/RepairPage",
      forTenant: true,
      handle: async ({ tenant, body, signal }) => {
        const request = parsed("request", pageRequest, body);
        const { set, ...preamble } = await source.page(tenant, request, signal);
        return { kind: "series", set, preamble: JSON.stringify(preamble) };
      },
    },
    {
      method: "POST",
      path: EXEMPLARS_PATH,
      operation: "/muninn.Ingester/RepairExemplars",
      forTenant: true,
      handle: async ({ tenant, body }) => {
        const page = await source.exemplarPage(tenant, parsed("request", exemplarRequest, body));
        const records = page.records.map((one) => ({
          ...one,
          batch: Buffer.from(one.batch).toString("base64"),
        }));
        return { kind: "json", text: responseJson({ ...page, records }) };
      },
    },
  ];
}

/** Has its own connection and no circuit breaker, so that repair never counts against pushes or queries. */
export class HttpRepairClient implements RepairPeer {
  readonly #options: RpcClientOptions;
  readonly #connection: RpcConnection;

  constructor(peer: Peer, options: RpcClientOptions, clock: Clock) {
    this.#options = options;
    this.#connection = new RpcConnection(peer, options, clock);
  }

  plan(request: RepairPlanRequest, signal?: AbortSignal): Promise<RepairPlan> {
    const call = {
      path: PLAN_PATH,
      tenant: "",
      body: JSON.stringify(request),
      timeoutMs: this.#options.readTimeoutMs,
      responseMaxBytes: JSON_MAX_BYTES,
      signal,
    };
    return this.#call(call, (response) => parsed("response", plan, bodyOf(response)));
  }

  page(tenant: string, request: RepairPageRequest, signal?: AbortSignal): Promise<RepairPage> {
    const call = {
      path: PAGE_PATH,
      tenant,
      body: JSON.stringify(request),
      timeoutMs: PAGE_TIMEOUT_MS,
      responseMaxBytes: this.#options.responseSizeMaxBytes,
      expectsSeries: true,
      signal,
    };
    return this.#call(call, (response) => ({
      set: seriesOf(response),
      ...parsed("response", pagePreamble, preambleOf(response)),
    }));
  }

  async exemplarPage(
    tenant: string,
    request: ExemplarPageRequest,
    signal?: AbortSignal,
  ): Promise<ExemplarPage> {
    const call = {
      path: EXEMPLARS_PATH,
      tenant,
      body: JSON.stringify(request),
      timeoutMs: PAGE_TIMEOUT_MS,
      responseMaxBytes: JSON_MAX_BYTES,
      signal,
    };
    const page = await this.#call(call, (one) => parsed("response", exemplarPage, bodyOf(one)));
    const records = page.records.map((one) => ({
      ...one,
      batch: Buffer.from(one.batch, "base64"),
    }));
    return { ...page, records };
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  async #call<Result>(
    call: OutgoingCall,
    decode: (response: RpcResponse) => Result,
  ): Promise<Result> {
    const { peer } = this.#connection;
    try {
      const response = await this.#connection.call(call);
      if (response.kind === "bytes" && response.status >= 300) throw failureOf(peer, response);
      return decode(response);
    } catch (error) {
      throw withPeer(error, peer);
    }
  }
}

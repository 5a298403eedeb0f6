/** The part of Prometheus' admin API that deletes series (docs/reference/http-api.md). */
import type { FastifyInstance, FastifyRequest, onRequestHookHandler } from "fastify";
import type { Clock } from "../../base/clock.ts";
import { OpError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import { newUlid } from "../../base/ulid.ts";
import { finish } from "../../base/work.ts";
import { requestParameters } from "../../http/parameters.ts";
import { parseTimeMs, TIME_MIN_MS } from "../../http/time-parameter.ts";
import type { Limits } from "../../model/limits.ts";
import type { Bucket } from "../../objstore/bucket.ts";
import { quoteGo } from "../../promql/syntax/go-text.ts";
import { parseSelectors } from "../../promql/syntax/series-selector.ts";
import { checkedNowMs, checkNotBehind } from "../bucket-time.ts";
import { changeDeletions } from "./deletions-store.ts";
import type { KnownDeletions } from "./known-deletions.ts";
import type { SeriesDeletion } from "./series-deletions.ts";

/** Each is looked at by every query of the tenant that touches its time. */
const PENDING_MAX = 1000;

export interface DeletionRoutesOptions {
  /** "/prometheus" */
  readonly prometheusPrefix: string;
  /** Before anything is read: who asks. */
  readonly onRequest: readonly onRequestHookHandler[];
}

export interface DeletionRoutesDependencies {
  readonly bucket: Bucket;
  /** What the queries of this process leave out. */
  readonly deletions: KnownDeletions;
  readonly limits: { forTenant(tenant: string): Limits };
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export function registerDeletionRoutes(
  app: FastifyInstance,
  { prometheusPrefix, onRequest }: DeletionRoutesOptions,
  deps: DeletionRoutesDependencies,
): void {
  const add = (path: string, handle: (request: FastifyRequest) => Promise<void>): void => {
    app.route({
      method: ["POST", "PUT"],
      url: `${prometheusPrefix}/api/v1/admin/tsdb/${path}`,
      config: { access: "admin" },
      onRequest: [...onRequest],
      handler: async (request, reply) => {
        if (!deps.limits.forTenant(request.tenant).adminApiEnabled) {
          throw new OpError(
            "admin-api-disabled",
            `admin APIs disabled for the tenant ${request.tenant}: set its limit admin_api_enabled, or -admin-api.enabled=true for all tenants`,
          );
        }
        await handle(request);
        return reply.code(204).send();
      },
    });
  };
  add("delete_series", (request) => deleteSeries(request, deps));
  // Compactors write blocks again without being asked.
  add("clean_tombstones", async () => undefined);
}

async function deleteSeries(
  request: FastifyRequest,
  deps: DeletionRoutesDependencies,
): Promise<void> {
  const { bucket, deletions, random, logger } = deps;
  const { tenant } = request;
  const nowMs = await checkedNowMs(deps);
  const wish = { id: newUlid(nowMs, random), requestedAtMs: nowMs, ...wishOf(request, nowMs) };
  // A request ends now at the latest, so with a clock that is behind it would leave the newest samples.
  if (wish.maxTimeMs === nowMs)
    await checkNotBehind(bucket, tenant, nowMs, " or give an earlier end");
  // All of it is still to come.
  if (wish.minTimeMs > wish.maxTimeMs) return;
  const all = await changeDeletions(bucket, tenant, (pending) => {
    // An earlier attempt wrote it, and its response was lost.
    if (pending.some(({ id }) => id === wish.id)) return pending;
    if (pending.length < PENDING_MAX) return [...pending, wish];
    const text = `${PENDING_MAX} deletions are already pending; wait for the compactor to apply them`;
    throw new OpError("too-many-requests", text);
  });
  deletions.learn(tenant, all);
  logger.info(
    { user: tenant, deletion: wish.id, selectors: wish.selectors, maxTimeMs: wish.maxTimeMs },
    "series marked for deletion",
  );
}

type Wish = Pick<SeriesDeletion, "selectors" | "minTimeMs" | "maxTimeMs">;

function wishOf(request: FastifyRequest, nowMs: number): Wish {
  const parameters = requestParameters(request);
  const selectors = parameters.getAll("match[]");
  if (selectors.length === 0) throw badData("no match[] parameter provided");
  const minTimeMs = timeOf(parameters, "start") ?? TIME_MIN_MS;
  const maxTimeMs = timeOf(parameters, "end") ?? nowMs;
  if (maxTimeMs < minTimeMs && minTimeMs <= nowMs) {
    throw badData('invalid parameter "end": end timestamp must not be before start time');
  }
  finish(parseSelectors(selectors, (why) => badData(`invalid parameter "match[]": ${why}`)));
  // Samples that are written from now on are not meant.
  return { selectors, minTimeMs, maxTimeMs: Math.min(maxTimeMs, nowMs) };
}

function timeOf(parameters: URLSearchParams, name: string): number | undefined {
  const text = parameters.get(name) ?? "";
  if (text === "") return undefined;
  const timeMs = parseTimeMs(text);
  if (timeMs !== undefined) return timeMs;
  throw badData(`invalid parameter "${name}": cannot parse ${quoteGo(text)} to a valid timestamp`);
}

function badData(message: string): OpError<"bad-data"> {
  return new OpError("bad-data", message);
}

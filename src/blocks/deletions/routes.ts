/** The part of Prometheus' admin API that deletes series (docs/reference/http-api.md). */
import type { FastifyInstance, FastifyReply, FastifyRequest, onRequestHookHandler } from "fastify";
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
import { checkedNowMs, checkNotBehind, STEP_BACK_MS } from "../bucket-time.ts";
import {
  changeDeletions,
  finalizeDeletions,
  readDeletionList,
  readFinishedDeletions,
  reopenDeletion,
} from "./deletions-store.ts";
import type { KnownDeletions } from "./known-deletions.ts";
import { areWithinSelectorLimits, SELECTOR_LIMITS_TEXT } from "./selector-limits.ts";
import {
  type DeletionChange,
  misdated,
  misdatedText,
  type SeriesDeletion,
} from "./series-deletions.ts";

/** Each is looked at by every query of the tenant that touches its time. */
export const PENDING_MAX = 1000;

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
  /** Tells the distributors that the list has changed. It has a deadline, and never rejects. */
  readonly announce: (tenant: string, change: DeletionChange) => Promise<void>;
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
  const add = (
    path: string,
    handle: (request: FastifyRequest, reply: FastifyReply) => Promise<void>,
  ): void => {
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
        await handle(request, reply.code(204));
        return reply.send();
      },
    });
  };
  add("delete_series", (request, reply) => deleteSeries(request, reply, deps));
  add("finish_deletion", (request, reply) => finishDeletion(request, reply, deps));
  // Compactors write blocks again without being asked.
  add("clean_tombstones", async () => undefined);
}

async function deleteSeries(
  request: FastifyRequest,
  reply: FastifyReply,
  deps: DeletionRoutesDependencies,
): Promise<void> {
  const { bucket, deletions, random, logger } = deps;
  const { tenant } = request;
  const nowMs = await checkedNowMs(deps);
  const deletion = {
    id: newUlid(nowMs, random),
    requestedAtMs: nowMs,
    ...selectionOf(request, nowMs),
  };
  // A request ends now at the latest, so with a clock that is behind it would leave the newest samples.
  if (deletion.maxTimeMs === nowMs)
    await checkNotBehind(bucket, tenant, nowMs, " or give an earlier end");
  // All of it is still to come.
  if (deletion.minTimeMs > deletion.maxTimeMs) return;
  const all = await changeDeletions(bucket, tenant, (pending) => {
    // An earlier attempt wrote it, and its response was lost.
    if (pending.some(({ id }) => id === deletion.id)) return pending;
    const after = [...pending, deletion];
    if (after.length <= PENDING_MAX && areWithinSelectorLimits(after)) return after;
    const cause =
      after.length > PENDING_MAX
        ? `${PENDING_MAX} deletions are already pending`
        : `with this one, the selectors of the tenant's pending deletions would exceed ${SELECTOR_LIMITS_TEXT}`;
    const cure = "wait for the compactor to apply them, or end some sooner with finish_deletion";
    throw new OpError("too-many-requests", `${cause}; ${cure}`);
  });
  deletions.learn(tenant, all);
  // A script may push corrected samples as soon as it has the response.
  await deps.announce(tenant, { added: [deletion] });
  // A header, because clients expect Prometheus' 204, which has no body.
  reply.header("X-Muninn-Deletion-Id", deletion.id);
  logger.info(
    {
      user: tenant,
      deletion: deletion.id,
      selectors: deletion.selectors,
      maxTimeMs: deletion.maxTimeMs,
    },
    "series marked for deletion",
  );
}

/** Gives up the undo, and opens the range to pushes. Responds with 202 until the request has ended, so that a script can repeat it. */
async function finishDeletion(
  request: FastifyRequest,
  reply: FastifyReply,
  deps: DeletionRoutesDependencies,
): Promise<void> {
  const { bucket, deletions, logger } = deps;
  const { tenant } = request;
  const id = requestParameters(request).get("id") ?? "";
  if (id === "")
    throw badData("no id parameter provided: delete_series returns it in X-Muninn-Deletion-Id");
  const list = await readDeletionList(bucket, tenant);
  const pending = list.deletions.find((one) => one.id === id);
  if (pending === undefined) {
    if (!(await readFinishedDeletions(bucket, tenant)).some((one) => one.id === id))
      throw badData(`invalid parameter "id": the tenant has no series deletion ${quoteGo(id)}`);
    await reopenDeletion(bucket, tenant, id);
    deletions.learn(tenant, list);
    return await deps.announce(tenant, { ended: [id] });
  }
  reply.code(202);
  if (pending.isFinal) return;
  if (misdated([pending], (await checkedNowMs(deps)) + STEP_BACK_MS).length > 0)
    throw badData(misdatedText(tenant, pending));
  deletions.learn(tenant, await finalizeDeletions(bucket, tenant, [id]));
  logger.info({ user: tenant, deletion: id }, "series deletion is final, and cannot be undone");
}

type Selection = Pick<SeriesDeletion, "selectors" | "minTimeMs" | "maxTimeMs">;

function selectionOf(request: FastifyRequest, nowMs: number): Selection {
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

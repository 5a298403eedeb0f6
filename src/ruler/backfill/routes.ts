/** The backfill API: who may call it, and which group is meant. */
import type { FastifyInstance, FastifyRequest, onRequestHookHandler } from "fastify";
import * as z from "zod";
import { errorMessage, OpError } from "../../base/errors.ts";
import { endedWith } from "../../http/disconnect.ts";
import type { LimitsSource } from "../../model/limits.ts";
import { parseOptions } from "../../query/planning.ts";
import { type AdmissionOptions, checkLimits, checkSources } from "../api/admission.ts";
import type { RuleParser } from "../rules/parse-thread.ts";
import { quoted } from "../rules/subject.ts";
import { type RuleSource, type StoredGroup, storedGroup } from "../store/source.ts";
import { refusal } from "./backfill-plan.ts";
import type { Backfiller } from "./backfiller.ts";
import { BACKFILL_PATH, type BackfillRequest, REQUEST } from "./protocol.ts";

export interface BackfillRouteOptions extends AdmissionOptions {
  readonly prometheusPrefix: string;
  readonly enableApi: boolean;
}

export interface BackfillRouteDependencies {
  readonly backfiller: Backfiller;
  readonly source: RuleSource;
  readonly parser: RuleParser;
  readonly limits: LimitsSource;
  /** The readiness check. */
  readonly gate: onRequestHookHandler;
}

const BODY_BYTES_MAX = 1 << 20;

export function registerBackfillRoute(
  app: FastifyInstance,
  options: BackfillRouteOptions,
  deps: BackfillRouteDependencies,
): void {
  // Whoever turns the API off does not want tenants to run rules of their own.
  if (!options.enableApi) return;
  const route = {
    config: { access: "rules" as const },
    onRequest: [deps.gate, app.requireTenant],
    bodyLimit: BODY_BYTES_MAX,
  };
  app.post(`${options.prometheusPrefix}${BACKFILL_PATH}`, route, async (request, reply) => {
    const { caller } = request;
    // Live rules cannot change the past.
    if (caller !== undefined && !caller.scopes.has("write")) {
      const text = `the credential "${caller.name}" lacks the scope write, which a backfill needs besides rules`;
      throw new OpError("forbidden", text);
    }
    const gone = endedWith(reply);
    const body = bodyOf(request);
    const stored = await groupOf(request.tenant, body, deps, gone.signal);
    checkSources(stored.group, caller, options);
    return await deps.backfiller.step(stored, body, gone.signal);
  });
}

function bodyOf({ body }: FastifyRequest): BackfillRequest {
  try {
    return REQUEST.parse(JSON.parse(Buffer.isBuffer(body) ? body.toString() : ""));
  } catch (error) {
    const reason = error instanceof z.ZodError ? z.prettifyError(error) : errorMessage(error);
    throw refusal(`invalid request body: ${reason.slice(0, 500)}`);
  }
}

async function groupOf(
  tenant: string,
  { namespace, group: name, definition }: BackfillRequest,
  deps: BackfillRouteDependencies,
  signal: AbortSignal,
): Promise<StoredGroup> {
  if (name !== undefined && definition === undefined) {
    const { groups, problems } = await deps.source.load(tenant, signal, { namespace, name });
    const found = groups.find((one) => one.namespace === namespace && one.name === name);
    if (found !== undefined) return found;
    const problem = problems.find((one) => one.namespace === namespace);
    if (problem !== undefined) throw new OpError("rules-unreadable", problem.message);
    const text = `namespace ${quoted(namespace)} has no group ${quoted(name)}`;
    throw new OpError("rule-group-not-found", text);
  }
  if (name !== undefined || definition === undefined) {
    throw refusal("the request needs either group or definition");
  }
  const limits = deps.limits.forTenant(tenant);
  const parsed = await deps.parser.group(Buffer.from(definition), {
    nameValidationScheme: limits.nameValidationScheme,
    parseOptions: parseOptions(limits),
  });
  if (!parsed.ok) throw new OpError("rule-group-invalid", parsed.problems.join("\n"));
  await checkLimits(namespace, parsed.value, async () => [], limits);
  return storedGroup(tenant, namespace, parsed.value);
}

/** Whose data a page with the access "team" may show. */
import type { FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";
import { requestParameters } from "../http/parameters.ts";
import { parseNamedTenant, parseTenant } from "../http/tenancy.ts";
import { ownsAll } from "../query/tenants.ts";

/** A query across several tenants is visible only with all of them. */
export function visibleTenants({ namedTenants }: FastifyRequest): (tenant: string) => boolean {
  return ownsAll(namedTenants);
}

/**
 * The tenant that a page is about: `?tenant=`, because a browser cannot set the header, or else the request's only one.
 * Undefined: the user has yet to choose.
 */
export function chosenTenant(request: FastifyRequest): string | undefined {
  const { namedTenants = [] } = request;
  const only = namedTenants.length === 1 ? namedTenants[0] : undefined;
  const named = requestParameters(request).get("tenant");
  const parsed = named ? parseNamedTenant(named) : parseTenant(only);
  if (parsed.kind === "missing") return undefined;
  if (parsed.kind === "invalid") throw new OpError("invalid-tenant", parsed.message);
  if (visibleTenants(request)(parsed.tenant)) return parsed.tenant;
  throw new OpError(
    "forbidden",
    `the tenant "${parsed.tenant}" is not among those of the request's credential or X-Scope-OrgID`,
  );
}

/** Whether a link to the list of tenants leads anywhere else. */
export function hasSeveralTenants({ namedTenants }: FastifyRequest): boolean {
  return namedTenants?.length !== 1;
}

/** Under a label policy, without lists and maps: blocked queries, relabelling and the like name other teams' series. */
export function visibleLimits(
  { policy }: FastifyRequest,
  limits: Readonly<Record<string, unknown>>,
): Readonly<Record<string, unknown>> {
  if (policy === undefined) return limits;
  return Object.fromEntries(
    Object.entries(limits).filter(([, value]) => typeof value !== "object"),
  );
}

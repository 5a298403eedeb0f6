import type { FastifyRequest } from "fastify";
import { TENANT_HEADER } from "../../http/tenancy.ts";

/**
 * Whose queries a request may see and end. One without `X-Scope-OrgID` is the operator's: all. One that a gateway has given the header sees
 * those of the tenants that it names; a query over several tenants only if it names them all.
 */
export function visibleTenants(
  request: FastifyRequest,
  { multitenancyEnabled }: { readonly multitenancyEnabled: boolean },
): (tenant: string) => boolean {
  const header = request.headers[TENANT_HEADER];
  if (header === undefined || !multitenancyEnabled) return () => true;
  const own = new Set(String(header).split("|"));
  return (tenant) => tenant.split("|").every((name) => own.has(name));
}

/**
 * `X-Scope-OrgID: *` on a read stands for every tenant that the caller may read. It is replaced by their names before the handler runs,
 * so limits, caches and logs see an ordinary request for several tenants.
 */
import type { FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";
import {
  ALL_TENANTS,
  joinTenants,
  parseNamedTenants,
  TENANT_HEADER,
  type TenancyOptions,
  type TenantHook,
  tenantHook,
} from "./tenancy.ts";

declare module "fastify" {
  interface FastifyContextConfig {
    /** The route is for one tenant, or shows what a tenant without samples may have. */
    needsTenantNames?: boolean;
  }
}

export interface ReadersOptions extends TenancyOptions {
  /** 0: any number. */
  readonly tenantsMax: number;
  /** Every tenant that has data. Rejects if one may be missing. */
  readonly storedTenants: () => Promise<readonly string[]>;
}

/** An onRequest hook for reads, which may name several tenants. Sets `request.tenant`, or refuses the request. */
export function readersHook(options: ReadersOptions): TenantHook {
  const named = tenantHook(options, (value) => parseNamedTenants(value, options.tenantsMax));
  return (request, reply, done) => {
    if (!options.multitenancyEnabled || request.headers[TENANT_HEADER] !== ALL_TENANTS) {
      return named(request, reply, done);
    }
    readableTenants(request, options).then((tenant) => {
      request.tenant = tenant;
      // The handler would wait for a `close` that has happened already.
      if (reply.raw.closed) done(new OpError("body-incomplete", "the client disconnected"));
      else done();
    }, done);
  };
}

async function readableTenants(
  { caller, routeOptions }: FastifyRequest,
  { tenantsMax, storedTenants }: ReadersOptions,
): Promise<string> {
  const refusal = (why: string): OpError =>
    new OpError("invalid-tenant", `X-Scope-OrgID is "${ALL_TENANTS}", but ${why}`);
  const listed =
    caller === undefined || caller.tenants.has(ALL_TENANTS) ? undefined : caller.tenants;
  const needsNames = routeOptions.config.needsTenantNames === true;
  if (listed === undefined && needsNames) {
    throw refusal("this path needs the tenant's name");
  }
  const names = [...(listed ?? (await storedTenants()))];
  if (names.length === 0) throw refusal("no tenant has data yet");
  const joined = joinTenants(names, tenantsMax);
  if (joined.kind === "invalid")
    throw refusal(`that is more than one request may read: ${joined.message}`);
  // Named twice, a single tenant is federated too, so its series have __tenant_id__.
  return names.length === 1 && !needsNames ? `${joined.tenant}|${joined.tenant}` : joined.tenant;
}

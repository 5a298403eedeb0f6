/**
 * A gateway confines a client to a tenant by setting `X-Scope-OrgID`. Such a request may use only routes whose declared
 * access is about one tenant, so a route that declares none is closed to it.
 */

import type { FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";
import { ACCESS_RULES, type AccessRule } from "./access.ts";
import { ALL_TENANTS, isOperator } from "./auth/credentials-file.ts";
import { isRestricted } from "./label-policy.ts";
import type { HttpOptions } from "./options.ts";
import { parseNamedTenants, TENANT_HEADER } from "./tenancy.ts";

/** Sets `request.seesAll` and `request.namedTenants`. Call once the credential is checked. */
export function namedTenantRefusal(
  request: FastifyRequest,
  { multitenancyEnabled, credentialsFile }: HttpOptions,
): OpError | undefined {
  const { access } = request.routeOptions.config;
  const rule: AccessRule | undefined =
    access === undefined || access === "public" ? undefined : ACCESS_RULES[access];
  if (rule?.tenants === "header") return undefined;
  const { caller } = request;
  const header = multitenancyEnabled ? request.headers[TENANT_HEADER]?.toString() : undefined;
  const mayOperate = caller ? isOperator(caller) : credentialsFile === "" && header === undefined;
  request.seesAll = mayOperate && !isRestricted(request);
  if (access === "public" || request.is404) return undefined;
  if (header === undefined) {
    if (caller?.tenants.has(ALL_TENANTS) === false) request.namedTenants = [...caller.tenants];
    return undefined;
  }
  if (rule?.narrows !== true) {
    if (mayOperate) return undefined;
    return new OpError(
      "forbidden",
      "this path concerns the process or all tenants, and the request names a tenant; an operator sends it without the header X-Scope-OrgID",
    );
  }
  const parsed = parseNamedTenants(header, 0);
  if (parsed.kind === "missing")
    return new OpError("no-org-id", "no org id: X-Scope-OrgID is empty");
  if (parsed.kind === "invalid") return new OpError("invalid-tenant", parsed.message);
  request.namedTenants = parsed.tenant.split("|");
  return undefined;
}

/**
 * Whose request it is: the `X-Scope-OrgID` header, with Mimir's rules. It is read when the head of the request
 * is there, so that a request without a tenant costs nothing but its refusal.
 */

import type { FastifyReply, FastifyRequest } from "fastify";
import { OpError } from "../base/errors.ts";

export const TENANT_HEADER = "x-scope-orgid";
export const THANOS_TENANT_HEADER = "thanos-tenant";
/** In a credential, and in the header of a read. */
export const ALL_TENANTS = "*";
/** Names the tenant whose ID is a star, as earlier releases stored it. */
export const ESCAPED_STAR = "\\*";
const TENANT_SIZE_MAX_BYTES = 150;
const ALLOWED = /^[A-Za-z0-9!\-_.*'()]+$/;
const NOT_ALLOWED = /[^A-Za-z0-9!\-_.*'()]/u;
/** Mimir keeps cluster-wide objects under this name in the bucket, beside the tenants. */
const RESERVED = "__mimir_cluster";

/** A query frontend sends the joined names to its querier with a 16-bit length. */
const TENANTS_SIZE_MAX_BYTES = 0xffff;

export type ParsedTenant =
  | { readonly kind: "tenant"; readonly tenant: string }
  | { readonly kind: "missing" }
  | { readonly kind: "invalid"; readonly message: string };

/** The ID of one tenant, as it is stored. */
export function parseTenant(value: string | undefined): ParsedTenant {
  if (value === undefined || value === "") return { kind: "missing" };
  const message = whyInvalid(value);
  return message === undefined ? { kind: "tenant", tenant: value } : { kind: "invalid", message };
}

/** One tenant as a user names it. Taken for an ID, a star would find nothing, and look like a success. */
export function parseNamedTenant(value: string | undefined): ParsedTenant {
  if (value !== ALL_TENANTS) return parseTenant(value === ESCAPED_STAR ? ALL_TENANTS : value);
  const message = `name the tenant: "${ALL_TENANTS}" stands for all tenants only as the whole X-Scope-OrgID of a query, with -tenant-federation.enabled (a tenant with that ID is written ${ESCAPED_STAR})`;
  return { kind: "invalid", message };
}

/** Several tenants as a user names them. */
export function parseNamedTenants(value: string | undefined, tenantsMax: number): ParsedTenant {
  return parseTenants(value, tenantsMax, parseNamedTenant);
}

/** Several tenants, separated by "|", for reads. */
export function parseTenants(
  value: string | undefined,
  tenantsMax: number,
  parse = parseTenant,
): ParsedTenant {
  if (value?.includes("|") !== true) return parse(value);
  const parsed = [...new Set(value.split("|"))].sort().map((name) => parse(name));
  const fault = parsed.find(({ kind }) => kind !== "tenant");
  if (fault !== undefined) {
    const isEmptyPart = fault.kind === "missing" && parsed.length > 1;
    return isEmptyPart ? { kind: "invalid", message: "one of the tenant IDs is empty" } : fault;
  }
  return joinTenants(
    parsed.flatMap((one) => (one.kind === "tenant" ? [one.tenant] : [])),
    tenantsMax,
  );
}

/** Sorted, so that a question has one name whoever asks it. `tenantsMax` 0: any number. */
export function joinTenants(
  names: readonly string[],
  tenantsMax: number,
): Exclude<ParsedTenant, { kind: "missing" }> {
  if (tenantsMax > 0 && names.length > tenantsMax) {
    const message = `too many tenants, max: ${tenantsMax}, actual: ${names.length}; the limit is set by -tenant-federation.max-tenants`;
    return { kind: "invalid", message };
  }
  const tenant = names.toSorted().join("|");
  if (tenant.length <= TENANTS_SIZE_MAX_BYTES) return { kind: "tenant", tenant };
  const message = `the tenant IDs are too long together: max ${TENANTS_SIZE_MAX_BYTES} characters, got ${tenant.length}`;
  return { kind: "invalid", message };
}

function whyInvalid(value: string): string | undefined {
  if (value.length > TENANT_SIZE_MAX_BYTES) {
    return `tenant ID is too long: max ${TENANT_SIZE_MAX_BYTES} characters, got ${value.length}`;
  }
  if (!ALLOWED.test(value)) {
    if (value.includes("|")) return `multiple org IDs present: ${quoted(value)}, one is expected`;
    const character = NOT_ALLOWED.exec(value)?.[0] ?? "";
    return `tenant ID ${quoted(value)} contains unsupported character ${quoted(character)}; allowed are letters, digits and !-_.*'()`;
  }
  if (value === "." || value === "..") return `tenant ID is unsafe: ${quoted(value)}`;
  if (value === RESERVED) return `tenant ID ${quoted(value)} is reserved`;
  return undefined;
}

/** JSON escapes: a header may hold control characters and quotes. */
function quoted(text: string): string {
  return JSON.stringify(text);
}

export type TenantHook = (
  request: FastifyRequest,
  reply: FastifyReply,
  done: (error?: Error) => void,
) => void;

export interface TenancyOptions {
  readonly multitenancyEnabled: boolean;
  readonly noAuthTenant: string;
}

/** An onRequest hook that sets `request.tenant`, or refuses the request. */
export function tenantHook(
  options: TenancyOptions,
  parse: (value: string | undefined) => ParsedTenant = parseNamedTenant,
): TenantHook {
  if (!options.multitenancyEnabled) {
    return (request, _reply, done) => {
      request.tenant = options.noAuthTenant;
      done();
    };
  }
  return (request, _reply, done) => {
    const header = request.headers[TENANT_HEADER];
    const parsed = parse(typeof header === "string" ? header : header?.join(","));
    if (parsed.kind === "tenant") {
      request.tenant = parsed.tenant;
      done();
    } else if (parsed.kind === "missing") {
      done(new OpError("no-org-id", noTenantText(request)));
    } else {
      done(new OpError("invalid-tenant", parsed.message));
    }
  };
}

/** Clients match on Mimir's first three words. */
function noTenantText({ headers }: FastifyRequest): string {
  return headers[THANOS_TENANT_HEADER] === undefined
    ? "no org id: name the tenant in the header X-Scope-OrgID, or start the server with -auth.multitenancy-enabled=false"
    : "no org id: name the tenant in the header X-Scope-OrgID; THANOS-TENANT is not read";
}

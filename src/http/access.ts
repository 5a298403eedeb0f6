/**
 * Who may use a route. Every route declares one kind of access, as in `config: { access: "read" }`.
 * A route that declares none is denied to every credential, and to every request that names a tenant.
 * `config.policy` says how it treats a request that may see only some series (label-policy.ts).
 */
import type { FastifyRequest } from "fastify";

export const SCOPES = ["write", "read", "rules", "admin"] as const;
export type Scope = (typeof SCOPES)[number];

export interface AccessRule {
  /** The credential needs one of these. */
  readonly scopes: readonly Scope[];
  /**
   * "header": each tenant in `X-Scope-OrgID`. "all": the credential must be for `*`.
   * "own": as "header", but the credential's tenants stand in for a missing header, and an operator needs no other scope.
   */
  readonly tenants: "header" | "own" | "all" | "none";
  /** A request that names tenants is let in, because the handler keeps to `request.namedTenants`. */
  readonly narrows?: true;
}

export const ACCESS_RULES = {
  /** Adds data to a tenant. */
  write: { scopes: ["write"], tenants: "header" },
  /** Reads a tenant's data. Must change nothing: other sites may send these requests. */
  read: { scopes: ["read"], tenants: "header" },
  /** Reads the definitions of a tenant's rules. */
  "rules-read": { scopes: ["read", "rules"], tenants: "header" },
  /** Changes a tenant's rules. */
  rules: { scopes: ["rules"], tenants: "header" },
  /** Manages or deletes a tenant's data. */
  admin: { scopes: ["admin"], tenants: "header" },
  /** A page that shows no tenant's data by itself. */
  page: { scopes: ["read", "admin"], tenants: "none", narrows: true },
  /** A page about the tenants in `request.namedTenants`, or without those about all (src/ui/visible-tenants.ts). */
  team: { scopes: ["read"], tenants: "own", narrows: true },
  /** Metrics of the process, which name every tenant. */
  monitor: { scopes: ["read", "admin"], tenants: "all" },
  /** Shows or changes the process or the cluster. */
  operator: { scopes: ["admin"], tenants: "all" },
} as const satisfies Record<string, AccessRule>;

/** "public" needs no credential: probes, styles and scripts. */
export type Access = keyof typeof ACCESS_RULES | "public";

declare module "fastify" {
  interface FastifyContextConfig {
    access?: Access;
    /** The operator learns of a faulty credentials file here, so a credential that the fault puts in doubt still opens it. */
    showsHealth?: true;
    /** For routes on which GET and HEAD can change something, as some of Mimir's do. */
    changesStateOnGet?: (request: FastifyRequest) => boolean;
  }
}

/** Route options for the common cases: `app.get(path, OPERATOR, handler)`. */
export const OPERATOR = { config: { access: "operator" } } as const;
export const TEAM = { config: { access: "team" } } as const;
/** For a page that also keeps to `request.policy`. */
export const RESTRICTED_TEAM = { config: { access: "team", policy: "filters" } } as const;
export const PUBLIC = { config: { access: "public" } } as const;

export function changesState(request: FastifyRequest): boolean {
  const { access, changesStateOnGet } = request.routeOptions.config;
  if (request.method === "GET" || request.method === "HEAD" || request.method === "OPTIONS") {
    return changesStateOnGet?.(request) === true;
  }
  return access !== "read" && !request.is404;
}

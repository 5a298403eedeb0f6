/** Settings for a tenant that no request can have. What they ask for would never happen. */
import { parseTenant } from "../http/tenancy.ts";
import type { Fault } from "./fault.ts";
import type { Config } from "./schema.ts";

function tenantProblem(tenant: string, forAll: string): string | undefined {
  // An ID may have a star, but one at its edge is meant as a pattern.
  if (/^\*|\*$/.test(tenant)) return `"*" is not a wildcard here; name each tenant${forAll}`;
  const parsed = parseTenant(tenant);
  if (parsed.kind === "tenant") return undefined;
  return parsed.kind === "invalid" ? parsed.message : "the tenant ID is empty";
}

function unreachable(tenant: string, auth: Config["auth"]): string | undefined {
  if (auth.multitenancyEnabled || tenant === auth.noAuthTenant) return undefined;
  return `multitenancy_enabled is false, so the only tenant is "${auth.noAuthTenant}" (no_auth_tenant), and not "${tenant}"`;
}

/** For a key of `overrides`. */
export function overrideProblem(tenant: string, auth: Config["auth"]): string | undefined {
  const forAll = ", or set limits for all of them under limits in -config.file";
  return tenantProblem(tenant, forAll) ?? unreachable(tenant, auth);
}

/** Rules of such a tenant would run without samples, so its alerts would never fire. Beside the right folder, it is a leftover. */
export function ruleFolderFaults({ auth, rulerStorage }: Config, folders: string[]): Fault[] {
  const tenant = folders.find((name) => name[0] !== "." && parseTenant(name).kind === "tenant");
  const problem = tenant && !folders.includes(auth.noAuthTenant) && unreachable(tenant, auth);
  if (!problem) return [];
  const message = `${problem}; move the rule files to ${rulerStorage.local.directory}/${auth.noAuthTenant}`;
  return [{ key: "ruler_storage.local.directory", other: "multitenancy_enabled", message }];
}

export function tenantFaults({ auth, compactor, ruler, sidecar, target }: Config): Fault[] {
  const lists = {
    "compactor.enabled_tenants": compactor.enabledTenants,
    "compactor.disabled_tenants": compactor.disabledTenants,
    "ruler.enabled_tenants": ruler.enabledTenants,
    "ruler.disabled_tenants": ruler.disabledTenants,
    "sidecar.tenant": target.includes("sidecar") ? [sidecar.tenant] : [],
  };
  return Object.entries(lists).flatMap(([key, tenants]) =>
    tenants.flatMap((tenant) => {
      // Keeping the compactor from a former tenant's blocks makes sense without multi-tenancy too.
      const mayBeFormer = key.endsWith("disabled_tenants");
      const message =
        tenantProblem(tenant, "") ?? (mayBeFormer ? undefined : unreachable(tenant, auth));
      return message === undefined ? [] : [{ key, other: "multitenancy_enabled", message }];
    }),
  );
}

import type { FastifyRequest } from "fastify";

/** Whose queries and rules a request may see: those of the tenants that it names, or else all. A query over several tenants needs them all. */
export function visibleTenants({ namedTenants }: FastifyRequest): (tenant: string) => boolean {
  if (namedTenants === undefined) return () => true;
  const own = new Set(namedTenants);
  return (tenant) => tenant.split("|").every((name) => own.has(name));
}

import type { FastifyRequest } from "fastify";
import type { QueryViewer } from "../../rpc/calls/queries.ts";

export function viewerOf({ namedTenants }: FastifyRequest): QueryViewer {
  return { tenants: namedTenants };
}

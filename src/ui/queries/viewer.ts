import type { FastifyRequest } from "fastify";
import { policyDigest } from "../../api/query-caller.ts";
import type { QueryViewer } from "../../rpc/calls/queries.ts";

/** Under a label policy, only the queries that ran under it too: the others' texts and costs tell of other series. */
export function viewerOf({ namedTenants, policy }: FastifyRequest): QueryViewer {
  return { tenants: namedTenants, policy: policy && policyDigest(policy) };
}

/** Connects to the Muninn that takes an import, and learns what the tenant's limits mean for it. */
import type { CommandMachine } from "../../command.ts";
import { harmless } from "../table.ts";
import type { ExternalLabels } from "./external-labels.ts";
import type { QueryClient } from "./query-client.ts";
import { replicaLabel, TENANT_LIMITS, type TenantLimits } from "./tenant-limits.ts";
import type { UploadClient } from "./upload-client.ts";

interface DestinationJob {
  readonly labels: ExternalLabels;
  readonly client: UploadClient;
  readonly connectQueries: () => Promise<QueryClient>;
}

export interface Destination {
  readonly queries: QueryClient;
  readonly limits: TenantLimits | undefined;
  /** The external labels that the series get. */
  readonly labels: ExternalLabels;
}

export async function connect(
  job: DestinationJob,
  { err }: Pick<CommandMachine, "err">,
): Promise<Destination> {
  await job.client.connect();
  const queries = await job.connectQueries();
  const labels = new Map(job.labels);
  const answer = await job.client.limits();
  const limits = "json" in answer ? TENANT_LIMITS.safeParse(answer.json).data : undefined;
  if (limits === undefined) {
    const reason = "problem" in answer ? answer.problem : "they are not Muninn's";
    err(
      `warning: cannot read the tenant's limits at /api/v1/user_limits (${reason}), so check yourself that its retention keeps this history`,
    );
    if (labels.has("__replica__")) {
      err(
        "warning: without the limits, the label __replica__ is kept. If the tenant has accept_ha_samples, pass --external-label=__replica__=, or this history will not join its live series",
      );
    }
    return { queries, limits, labels };
  }
  const replica = replicaLabel(limits, labels);
  if (replica === undefined) return { queries, limits, labels };
  labels.delete(replica);
  err(
    `The label ${harmless(replica)} is left out, as distributors remove it from pushes. Import only one replica of the pair.`,
  );
  return { queries, limits, labels };
}

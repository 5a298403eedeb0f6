/** Asks every ingester to confirm a tenant's final series deletions (docs/internals/decisions/0039-confirmed-deletions.md). */
import type { Instance } from "../ring/instance.ts";
import type { DeletionConfirmer } from "../rpc/calls/deletions.ts";
import { askIngesters, type Ingesters } from "./ask-ingesters.ts";
import type { LocalData } from "./repair/local-data.ts";

export interface ConfirmationDependencies extends Ingesters {
  /** Resolves to those of `ids` that the ingester has applied. It has a deadline. */
  readonly confirm: (
    ingester: Instance,
    tenant: string,
    ids: readonly string[],
    signal: AbortSignal,
  ) => Promise<readonly string[]>;
}

/** The ingester's side. */
export function confirmerOf(local: LocalData): DeletionConfirmer {
  return {
    confirmDeletions: async (tenant, ids, signal) => {
      local.mustRun();
      return (await local.shipping?.confirmDeletions(tenant, ids, signal)) ?? [];
    },
  };
}

/** Returns a text for each ingester or disk that has not confirmed all of `ids`. Rejects if the bucket fails. */
export async function awaitedIngesters(
  deps: ConfirmationDependencies,
  tenant: string,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const ask = async (ingester: Instance): Promise<string | undefined> => {
    const applied = new Set(await deps.confirm(ingester, tenant, ids, signal));
    if (ids.every((id) => applied.has(id))) return undefined;
    return `${ingester.id}, which does not find the request in its bucket`;
  };
  return (await askIngesters(deps, ask, signal)).awaited;
}

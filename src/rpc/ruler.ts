/** What other processes ask of a ruler. */
import type { GroupStatus, RuleFilter } from "../query/rules-service.ts";

export interface RulerClient {
  status(tenant: string, request: StatusRequest, signal: AbortSignal): Promise<StatusResponse>;
  /** Reads the tenant's groups from storage now. */
  sync(tenant: string): Promise<void>;
}

export interface StatusRequest {
  readonly filter: RuleFilter;
  /** Absent: report the groups that this ruler evaluates. Else: all but these, from storage if need be. */
  readonly known?: readonly string[] | undefined;
}

export interface StatusResponse {
  readonly groups: readonly { readonly id: string; readonly status: GroupStatus }[];
  /** All of the tenant's groups that the filter selects, whoever evaluates them. */
  readonly ids: readonly string[];
  /** Files and groups that cannot be loaded. */
  readonly problems: readonly string[];
}

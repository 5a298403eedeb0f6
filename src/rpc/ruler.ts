/** What other processes ask of a ruler. */
import type { Alertmanagers, GroupStatus, RuleFilter } from "../query/rules-service.ts";

export interface RulerClient {
  status(tenant: string, request: StatusRequest, signal: AbortSignal): Promise<StatusResponse>;
  /** Reads the tenant's groups from storage now. */
  sync(tenant: string): Promise<void>;
  alertmanagers(tenant: string): Promise<Alertmanagers>;
  /** Of the tenant's groups that this ruler evaluates and has restored. */
  progress(tenant: string): Promise<readonly GroupProgress[]>;
}

export interface GroupProgress {
  readonly id: string;
  /** A digest of the definition that it runs. */
  readonly version: string;
  readonly rules: readonly RuleProgress[];
}

export interface RuleProgress {
  readonly name: string;
  /** The first evaluation time that is not done. */
  readonly owedMs: number;
  /** The sample time of its last evaluation by this ruler and this definition. 0: none. */
  readonly lastSampleMs: number;
  /** The last time that it gave up, or evaluated without an input. 0: none. */
  readonly missedMs: number;
  /** How much longer it waits for senders' backlogs. */
  readonly pauseMs: number;
  /** Storage has been failing it for longer than a reader would wait. */
  readonly isStuck: boolean;
}

/** The configuration API without HTTP. Refusals are OpErrors. */
export interface RuleConfigService {
  config(tenant: string, request: ConfigRequest): Promise<ConfigResponse>;
}

export interface ConfigRequest {
  readonly action: "get" | "put" | "remove";
  readonly namespace?: string | undefined;
  readonly group?: string | undefined;
  readonly body: Uint8Array;
  /** Protected namespaces that the client means to change. */
  readonly overrides: readonly string[];
  /** Authenticated by the process that took the request. Undefined without authentication. */
  readonly caller?:
    | {
        readonly name: string;
        readonly scopes: ReadonlySet<string>;
        readonly tenants: ReadonlySet<string>;
      }
    | undefined;
}

export interface ConfigResponse {
  /** Absent: a change was made. */
  readonly yaml?: string;
  readonly protectedNamespaces?: readonly string[];
  readonly warnings?: readonly string[];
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

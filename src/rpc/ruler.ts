/** What other processes ask of a ruler. */
import type { Alertmanagers, GroupStatus, RuleFilter } from "../query/rules-service.ts";

export interface RulerClient {
  status(tenant: string, request: StatusRequest, signal: AbortSignal): Promise<StatusResponse>;
  /** Reads the tenant's groups from storage now: all, or those that have changed. */
  sync(tenant: string, changed?: RuleScope): Promise<void>;
  alertmanagers(tenant: string): Promise<Alertmanagers>;
  /** Of the tenant's groups that this ruler evaluates and has restored. */
  progress(tenant: string): Promise<readonly GroupProgress[]>;
}

/** A namespace, or one group of it. */
export interface RuleScope {
  readonly namespace: string;
  readonly name?: string | undefined;
}

export interface GroupProgress {
  readonly id: string;
  /** Of the definition that it runs, in order. */
  readonly ruleNames: readonly string[];
  /** The first evaluation time that is not done. */
  readonly owedMs: number;
  /** The last run of times that it has missed, except short ones that the lookback bridges. */
  readonly gap: MissedSpan | undefined;
}

/** The configuration API without HTTP. Refusals are OpErrors. */
export interface RuleConfigService {
  config(tenant: string, request: ConfigRequest): Promise<ConfigResponse>;
}

export interface ConfigRequest {
  /** A `try-` action answers as the change would, and changes nothing. */
  readonly action: "get" | "put" | "remove" | "try-put" | "try-remove";
  readonly namespace?: string | undefined;
  readonly group?: string | undefined;
  readonly body: Uint8Array;
  /** Of a put: the sync that the group belongs to. */
  readonly owner?: string | undefined;
  /** Of a `try-put`: the groups that the same dry run has already created, in all and in this namespace. */
  readonly added?: { readonly all: number; readonly here: number } | undefined;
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
  /** Of a listing: the groups that have an owner. Absent: the ruler keeps no owners and makes no dry runs. */
  readonly owners?: readonly { namespace: string; group: string; owner: string }[];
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
  /** Files and groups that cannot be loaded, and stored alerts that cannot be read. */
  readonly problems: readonly string[];
}

/** Evaluation times from `fromMs` to before `toMs`. */
export interface MissedSpan {
  readonly fromMs: number;
  readonly toMs: number;
  /** How many rules away the one is that gave the last of them up. 0: this one. */
  readonly depth: number;
}

/** What every part of a process is built from. */
import type { Registry } from "prom-client";
import type { Config } from "../config/config.ts";
import type { Readiness, ServiceView, TenantView } from "../ui/views.ts";
import type { Machine } from "./machine.ts";

export interface Context {
  readonly config: Config;
  /** YAML paths of the options that the operator has set. */
  readonly explicit: ReadonlySet<string>;
  readonly machine: Machine;
  readonly registry: Registry;
  readonly overview: Overview;
}

/** The program as a whole, for pages and gates; asked while it runs, not while it is built. */
export interface Overview {
  services(): readonly ServiceView[];
  readiness(): Readiness;
  notices(): readonly string[];
  tenants(): Promise<readonly TenantView[]> | readonly TenantView[];
  /** "ingester is starting: replaying WAL: …". */
  whyStarting(): string;
}

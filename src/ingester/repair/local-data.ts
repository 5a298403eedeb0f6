import type { LateLog } from "../late-log.ts";
import type { Shipping } from "../shipping.ts";
import type { Tenants } from "../tenants.ts";

/** What repair needs of the ingester in its process. */
export interface LocalData {
  readonly tenants: Tenants;
  readonly lateLog: LateLog;
  readonly shipping: Pick<Shipping, "isShipped"> | undefined;
  /** Throws unless the ingester is running. */
  readonly mustRun: () => void;
  /** As for a push: resolves when the ring says that this ingester holds the tenant. */
  readonly admit: ((tenant: string) => Promise<unknown> | undefined) | undefined;
}

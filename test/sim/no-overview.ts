/** A simulated process has no pages and no gate that would ask. */
import type { Overview } from "../../src/process/context.ts";

export const NO_OVERVIEW: Overview = {
  services: () => [],
  readiness: () => ({ isReady: true, reasons: [] }),
  notices: () => [],
  tenants: () => [],
  whyStarting: () => "",
};

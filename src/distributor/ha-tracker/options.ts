/** How pairs are followed; what differs by tenant is in its limits (`ha_…`). Times are Mimir's. */
export interface HaTrackerOptions {
  /** Pairs are looked through for silent ones this often, up to a fifth earlier or later. */
  readonly cleanupPeriodMs: number;
  /** A pair without a sign of life for this long is removed. */
  readonly idleMs: number;
}

export const HA_TRACKER_DEFAULTS: HaTrackerOptions = {
  cleanupPeriodMs: 30 * 60_000,
  idleMs: 30 * 60_000,
};

/** Of a tenant without a quota. Large bodies have kernels of their own, so the intake's limit on pairs does not bound them. */
export const CLUSTERS_MAX = 60_000;

/** Indexes the sidecar ring by tenant. */
import { sourceOf } from "../../../replication/sidecar-state.ts";
import type { RingWatch } from "../../../ring/ring-watch.ts";
import type { KnownSidecar } from "../../../rpc/sidecar.ts";

type Entry = Omit<KnownSidecar, "heardAtMs">;
type Ring = Pick<RingWatch, "view" | "descriptor">;

export class SidecarRing {
  readonly #ring: Ring;
  #view: Ring["view"] | undefined;
  #byTenant: ReadonlyMap<string, readonly Entry[]> = new Map();

  constructor(ring: Ring) {
    this.#ring = ring;
  }

  get tenants(): string[] {
    return this.#ring.view.members.map(({ instance }) => sourceOf(instance).tenant);
  }

  /** Includes stopped and unhealthy sidecars until they are forgotten. */
  of(tenant: string): readonly KnownSidecar[] {
    const { view, descriptor } = this.#ring;
    if (view !== this.#view) {
      const entries = view.members.map((member) => ({ member, source: sourceOf(member.instance) }));
      this.#byTenant = Map.groupBy(entries, ({ source }) => source.tenant);
      this.#view = view;
    }
    return (this.#byTenant.get(tenant) ?? []).map((entry) => {
      // Heartbeats do not rebuild the view.
      const { heartbeatMs } = descriptor.get(entry.member.instance.id) ?? entry.member.instance;
      return { ...entry, heardAtMs: heartbeatMs };
    });
  }
}

/** What the rings are for, in words. */

export interface RingKind {
  readonly title: string;
  readonly one: string;
  readonly many: string;
  /** Its instances hold replicas of what is written: there is a quorum that can be lost. */
  readonly hasQuorum: boolean;
  readonly purpose: string;
}

const KINDS: Readonly<Record<string, Omit<RingKind, "one" | "many">>> = {
  ingester: {
    title: "Ingester ring",
    hasQuorum: true,
    purpose: "Ingesters receive samples and store the most recent ones.",
  },
  distributor: {
    title: "Distributor ring",
    hasQuorum: false,
    purpose:
      "Distributors receive pushes; a tenant's rate limit is divided among the healthy ones.",
  },
  "store-gateway": {
    title: "Store-gateway ring",
    hasQuorum: false,
    purpose: "Store-gateways shard the blocks in object storage among themselves.",
  },
  compactor: {
    title: "Compactor ring",
    hasQuorum: false,
    purpose: "Compactors shard compaction jobs among themselves.",
  },
  querier: {
    title: "Querier ring",
    hasQuorum: false,
    purpose: "Queriers evaluate queries.",
  },
  ruler: {
    title: "Ruler ring",
    hasQuorum: false,
    purpose: "Rulers shard rule groups among themselves.",
  },
  sidecar: {
    title: "Sidecar ring",
    hasQuorum: false,
    purpose:
      "Queriers read each Prometheus through its sidecar. Queries that need one that is down fail or warn until it is back or forgotten.",
  },
  "query-frontend": {
    title: "Query-frontend ring",
    hasQuorum: false,
    purpose: "Query-frontends split, cache and dispatch queries.",
  },
};

export function ringKind(name: string): RingKind {
  const known = KINDS[name] ?? { title: `Ring ${name}`, hasQuorum: false, purpose: "" };
  return { ...known, one: name, many: `${name}s` };
}

/** What the rings are for, in words. */

export interface RingKind {
  readonly title: string;
  readonly one: string;
  readonly many: string;
  /** Its instances hold replicas of what is written: there is a quorum that can be lost. */
  readonly hasQuorum: boolean;
  readonly purpose: string;
  /** A cluster that has an instance in one of these rings needs one in this ring too. */
  readonly neededBy: readonly string[];
  /** No other instance can do the work of one. */
  readonly isIrreplaceable?: true;
  /** How to remove a running instance for good. Absent: it leaves when it is stopped. */
  readonly removal?: string;
}

const KINDS: Readonly<Record<string, Omit<RingKind, "one" | "many">>> = {
  ingester: {
    title: "Ingester ring",
    hasQuorum: true,
    purpose: "Ingesters receive samples and store the most recent ones.",
    neededBy: ["distributor"],
    removal:
      "To remove it, send POST /ingester/shutdown to it, which uploads its samples and takes it out of the ring, and then stop it. If it is only stopped, it stays in the ring.",
  },
  distributor: {
    title: "Distributor ring",
    hasQuorum: false,
    purpose:
      "Distributors receive pushes; a tenant's rate limit is divided among the healthy ones.",
    neededBy: ["ingester"],
  },
  "store-gateway": {
    title: "Store-gateway ring",
    hasQuorum: false,
    purpose: "Store-gateways shard the blocks in object storage among themselves.",
    neededBy: ["ingester", "querier"],
  },
  compactor: {
    title: "Compactor ring",
    hasQuorum: false,
    purpose: "Compactors shard compaction jobs among themselves.",
    neededBy: ["ingester"],
  },
  querier: {
    title: "Querier ring",
    hasQuorum: false,
    purpose: "Queriers evaluate queries.",
    neededBy: ["ingester", "store-gateway"],
  },
  ruler: {
    title: "Ruler ring",
    hasQuorum: false,
    purpose: "Rulers shard rule groups among themselves.",
    neededBy: [],
  },
  sidecar: {
    title: "Sidecar ring",
    hasQuorum: false,
    purpose:
      "Queriers read each Prometheus through its sidecar. Queries that need one that is down fail or warn until it is back or forgotten.",
    neededBy: [],
    isIrreplaceable: true,
    removal: "To remove it, stop it, and then forget it here.",
  },
  "query-frontend": {
    title: "Query-frontend ring",
    hasQuorum: false,
    purpose: "Query-frontends split, cache and dispatch queries.",
    neededBy: [],
  },
};

export function ringKind(name: string): RingKind {
  const known = KINDS[name] ?? {
    title: `Ring ${name}`,
    hasQuorum: false,
    purpose: "",
    neededBy: [],
  };
  return { ...known, one: name, many: `${name}s` };
}

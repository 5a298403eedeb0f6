/** Processes of a cluster, side by side in one. */
import type { FileSystem } from "../../src/base/file-system.ts";
import { SeededRandom } from "../../src/base/random.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { SimNetwork } from "../testkit/sim-network.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { type AppFixture, newApp } from "./app-fixture.ts";

const HOST = "127.0.0.1";
/** The members on one network share a bucket. */
const BUCKETS = new WeakMap<SimNetwork, MemoryBucket>();

export interface MemberOptions {
  readonly clock: TestClock;
  readonly network: SimNetwork;
  readonly join?: string[];
  readonly replicationFactor?: number;
  readonly explicit?: readonly string[];
  readonly limits?: Config["limits"];
  readonly multitenancy?: boolean;
  readonly tenantFederation?: Config["tenantFederation"];
  readonly queryFrontend?: Partial<Config["queryFrontend"]>;
  readonly server?: Partial<Config["server"]>;
  readonly memberlist?: Partial<Config["memberlist"]>;
  readonly ingesterClient?: Config["ingesterClient"];
  readonly disk?: FileSystem;
  readonly credentialsFile?: string;
  readonly config?: Partial<Config>;
}

/** Ports of HTTP and RPC are real, and chosen by the system; gossip is simulated. */
export function member(id: string, target: Config["target"], options: MemberOptions): AppFixture {
  const { clock, network, join = [], replicationFactor = 3, multitenancy = false } = options;
  const { disk, credentialsFile = "" } = options;
  const { server, memberlist, ring, auth, queryFrontend, storage } = defaultConfig();
  const config: Partial<Config> = {
    target,
    ...(options.ingesterClient && { ingesterClient: options.ingesterClient }),
    ...(options.tenantFederation && { tenantFederation: options.tenantFederation }),
    ...(options.limits && { limits: options.limits }),
    server: {
      ...server,
      httpListenAddress: HOST,
      httpListenPort: 0,
      rpcListenAddress: HOST,
      rpcListenPort: 0,
      ...options.server,
    },
    storage: { ...storage, backend: "s3" },
    memberlist: { ...memberlist, joinMembers: join, ...options.memberlist },
    queryFrontend: { ...queryFrontend, ...options.queryFrontend },
    ring: { ...ring, instanceId: id, replicationFactor },
    auth: { ...auth, multitenancyEnabled: multitenancy, credentialsFile },
    ...options.config,
  };
  const bucket = BUCKETS.get(network) ?? new MemoryBucket(clock);
  BUCKETS.set(network, bucket);
  const machine = { clock, network: network.host(id), hostName: id, openS3: () => bucket };
  return newApp({ config, machine, explicit: options.explicit ?? [], ...(disk && { disk }) });
}

export function newNetwork(): { readonly clock: TestClock; readonly network: SimNetwork } {
  const clock = new TestClock();
  return { clock, network: new SimNetwork({}, { clock, random: new SeededRandom(3) }) };
}

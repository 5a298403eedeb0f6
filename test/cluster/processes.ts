import { Registry } from "prom-client";
import { SeededRandom } from "../../src/base/random.ts";
import { Cluster } from "../../src/cluster/cluster.ts";
import type { Config } from "../../src/config/config.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Context } from "../../src/process/context.ts";
import { RING_VALUE } from "../../src/ring/ring-value.ts";
import { UndiciClient } from "../../src/sys/http-client.ts";
import { during } from "../app/app-fixture.ts";
import { workersOn } from "../compactor/fixture.ts";
import { cutHere } from "../testkit/cut-here.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { SimNetwork } from "../testkit/sim-network.ts";
import { TestClock } from "../testkit/test-clock.ts";

/** Clusters on one network: `at(3)` is the process on 10.0.0.3. */
export class Processes {
  readonly clock = new TestClock();
  readonly network: SimNetwork;
  readonly logger = new MemoryLogger();
  /** By the number of the host. */
  readonly disks = new Map<number, MemoryFileSystem>();

  constructor(options: ConstructorParameters<typeof SimNetwork>[0] = {}) {
    this.network = new SimNetwork(options, { clock: this.clock, random: new SeededRandom(1) });
  }

  at(host: number, memberlist: Partial<Config["memberlist"]> = {}, explicit?: string[]): Cluster {
    return new Cluster(this.contextAt(host, memberlist, explicit), [RING_VALUE]);
  }

  contextAt(host: number, memberlist: Partial<Config["memberlist"]>, explicit?: string[]): Context {
    const config = defaultConfig();
    const disk = this.disks.get(host) ?? new MemoryFileSystem();
    this.disks.set(host, disk);
    return {
      config: {
        ...config,
        ring: { ...config.ring, tokensFilePath: "/tokens" },
        memberlist: { ...config.memberlist, ...memberlist },
      },
      explicit: new Set(explicit ?? ["memberlist.bind_addr"]),
      machine: {
        clock: this.clock,
        logger: this.logger,
        random: new SeededRandom(host),
        fileSystem: disk,
        network: this.network.host(`10.0.0.${host}`),
        hostName: `host-${host}`,
        httpClient: new UndiciClient(),
        lockDirectory: async () => ({ release: async () => undefined }),
        openCutThread: () => cutHere(disk),
        compactionWorkers: workersOn(disk),
        openS3: () => new MemoryBucket(),
      },
      registry: new Registry(),
      overview: undefined as unknown as Context["overview"],
    };
  }

  /** How much time it took. */
  async start(cluster: Cluster): Promise<number> {
    const startMs = this.clock.monotonicMs();
    await during(this.clock, cluster.start());
    return this.clock.monotonicMs() - startMs;
  }
}

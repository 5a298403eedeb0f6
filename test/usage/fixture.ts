import { SeededRandom } from "../../src/base/random.ts";
import { DeletedTenants } from "../../src/blocks/deleted-tenants.ts";
import { readsOfQuery } from "../../src/usage/reads.ts";
import { UsageRecorder } from "../../src/usage/recorder.ts";
import {
  type UsageReport,
  type UsageReportDependencies,
  type UsageRequest,
  usageReport,
} from "../../src/usage/report.ts";
import { MemoryLogger } from "../testkit/loggers.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { TestClock } from "../testkit/test-clock.ts";

export const MINUTE_MS = 60_000;

type ReportOptions = Partial<UsageRequest & UsageReportDependencies>;

export interface Member {
  readonly recorder: UsageRecorder;
  query(text: string, tenant?: string): void;
  report(names: readonly string[], options?: ReportOptions): Promise<UsageReport>;
  /** The statuses, separated by spaces. */
  statuses(names: readonly string[], options?: ReportOptions): Promise<string>;
  stop(): Promise<void>;
  crash(): void;
}

/** Members that share a bucket, in virtual time. */
export class World {
  readonly clock: TestClock = new TestClock();
  bucketOffsetMs = 0;
  readonly bucket: MemoryBucket = new MemoryBucket({
    nowMs: () => this.clock.nowMs() + this.bucketOffsetMs,
  });
  readonly logger: MemoryLogger = new MemoryLogger();
  readonly deletedTenants: DeletedTenants = new DeletedTenants(this);
  /** The members that gossip shows. */
  readonly live: Set<string> = new Set();
  readonly #unregistered = new Map<string, { value: true | undefined }>();
  readonly #random = new SeededRandom(1);

  async start(name: string, wallOffsetMs = 0): Promise<Member> {
    let isCrashed = false;
    const disk = this.#unregistered.getOrInsert(name, { value: undefined });
    const recorder = new UsageRecorder({
      bucket: this.bucket,
      deletedTenants: this.deletedTenants,
      logger: this.logger,
      random: this.#random,
      name: () => name,
      unregistered: {
        get value() {
          return disk.value;
        },
        set: (value) => (disk.value = value),
      },
      peers: () => [...this.live].filter((other) => other !== name),
      clock: {
        nowMs: () => this.clock.nowMs() + wallOffsetMs,
        monotonicMs: () => this.clock.monotonicMs(),
        after: (delayMs, run) => this.clock.after(delayMs, () => isCrashed || run()),
      },
    });
    this.live.add(name);
    await this.deletedTenants.refresh();
    await recorder.start();
    const report: Member["report"] = (names, options) => {
      const { signal } = new AbortController();
      const request = { tenant: "a", names, unusedForMs: undefined, ignoreGap: false, signal };
      const querier = { labelValues: () => Promise.reject(new Error("no storage")) };
      const rules = { groups: async () => ({ groups: [], warnings: [] }) };
      return usageReport({ ...request, ...options }, { recorder, querier, rules, ...options });
    };
    return {
      recorder,
      report,
      query: (text, tenant = "a") => recorder.record(tenant, readsOfQuery(text), "query"),
      statuses: async (names, options) =>
        (await report(names, options)).metrics.map(({ status }) => status).join(" "),
      stop: async () => {
        await recorder.stop();
        this.live.delete(name);
      },
      crash: () => {
        isCrashed = true;
        this.live.delete(name);
      },
    };
  }
}

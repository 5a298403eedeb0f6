/** Planned changes, done the way the documentation tells an operator to, while faults may strike. */
import { OpError } from "../../src/base/errors.ts";
import type { Operation } from "./operation-plan.ts";
import type { SimCluster, SimNode } from "./sim-cluster.ts";

const POLL_MS = 200;
const RETRY_MS = 3_000;

export class Operator {
  readonly #cluster: SimCluster;

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  async perform(operation: Operation): Promise<void> {
    const cluster = this.#cluster;
    switch (operation.kind) {
      case "scale-up":
        return await this.#add(operation.zones);
      case "third-zone":
        return await this.#add(Array.from({ length: operation.count }, () => 2));
      case "scale-down":
        for (let left = 0; left < operation.count && cluster.ingesters.length > 3; left++) {
          await this.#remove(this.#pick(operation.which), operation.how);
        }
        return;
      case "replace-all":
        for (const node of cluster.ingesters) {
          await this.#add([node.zone]);
          await this.#remove(node, operation.how);
        }
        return;
      case "recreate":
        for (let index = 0; index < operation.count; index++) {
          await this.#recreate(this.#pick(operation.which + index), operation);
        }
        return;
      case "copy-disk": {
        const original = this.#pick(operation.which);
        await this.#up(original);
        const { starts } = original;
        await this.#up(cluster.add("ingester", original.zone, original.disk.copy()));
        cluster.hasRestoredCopy ||= original.state !== "up" || original.starts !== starts;
        return;
      }
      case "replication-factor":
        cluster.settings.replicationFactor = operation.to;
        return await this.#restartAll(operation.first);
      case "enable-zones":
        cluster.settings.zoneAware = true;
        for (const [index, node] of cluster.ingesters.entries()) node.zone = index % 3;
        return await this.#restartAll(operation.first);
      case "shard-size":
        cluster.settings.shardSize = operation.to;
        // Each process reloads its runtime configuration in its own time.
        for (const node of this.#inTurn(operation.first)) {
          node.process?.setShardSize(operation.to);
          await cluster.sleep(operation.lagMs);
        }
        return;
    }
  }

  #pick(which: number): SimNode {
    const { ingesters } = this.#cluster;
    return ingesters[which % ingesters.length] as SimNode;
  }

  #inTurn(first: number): SimNode[] {
    const { live } = this.#cluster;
    return [...live.slice(first % live.length), ...live.slice(0, first % live.length)];
  }

  async #add(zones: readonly number[]): Promise<void> {
    await Promise.all(zones.map((zone) => this.#up(this.#cluster.add("ingester", zone))));
  }

  /** A fault may end the process at any point; then it is started and asked again. */
  async #remove(node: SimNode, how: "prepare-shutdown" | "shutdown" | "read-only"): Promise<void> {
    const cluster = this.#cluster;
    while (node.state !== "gone") {
      await this.#up(node);
      const { process } = node;
      if (process === undefined || node.state !== "up") continue;
      node.state = "stopping";
      const { bucketAccess } = cluster;
      const failedBefore = bucketAccess.disturbedCalls;
      try {
        if (await process.unlessKilled(process.retire(how).then(() => true))) cluster.discard(node);
      } catch (error) {
        // A flush needs the bucket. It is refused, and the operator asks again.
        if (!(error instanceof OpError) || bucketAccess.disturbedCalls === failedBefore)
          throw error;
        if (node.process === process) node.state = "up";
        await cluster.sleep(RETRY_MS);
      }
    }
  }

  async #recreate(node: SimNode, how: Operation & { readonly kind: "recreate" }): Promise<void> {
    const cluster = this.#cluster;
    await this.#up(node);
    if (how.isKilled) cluster.kill(node);
    else await cluster.stop(node);
    if (how.changes !== "address") node.name = cluster.newName(node.role);
    if (how.changes !== "name") node.host = cluster.newHost();
    await cluster.sleep(how.backAfterMs);
    await this.#up(node);
  }

  async #restartAll(first: number): Promise<void> {
    for (const node of this.#inTurn(first).filter(({ role }) => role !== "store-gateway")) {
      await this.#up(node);
      await this.#cluster.stop(node);
      await this.#up(node);
    }
  }

  async #up(node: SimNode): Promise<void> {
    while (node.state !== "up") {
      if (node.state === "down") await this.#cluster.start(node);
      else await this.#cluster.sleep(POLL_MS);
    }
  }
}

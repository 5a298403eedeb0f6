import assert from "node:assert/strict";
import { test } from "node:test";
import { keptOfReplica } from "../../src/model/replica-labels.ts";

test("only the Operator's further shards and node agents keep a replica label, and a recorded result keeps the same", () => {
  const kept = {
    a: "",
    "prometheus-k8s-1": "",
    // A Prometheus that is named k8s-shard.
    "prometheus-k8s-shard-1": "",
    "prom-agent-edge-1": "",
    "prometheus-k8s-shard-1-1": "prometheus-k8s-shard-1-0",
    "prom-agent-edge-shard-12-3": "prom-agent-edge-shard-12-0",
    "prom-agent-edge-x7k2p": "prom-agent-edge-x7k2p",
  };
  for (const [pod, value] of Object.entries(kept)) {
    assert.equal(keptOfReplica(pod), value, pod);
    assert.equal(keptOfReplica(value), value, pod);
  }
});

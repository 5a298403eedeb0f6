/** Rollouts in which the test decides which of Muninn's pods are ready. The rollout controller is a real process. */
import assert from "node:assert/strict";
import { delay } from "../harness/poll.ts";
import type { Behaviour } from "./kubelet.ts";
import { decoded, isReady, type Pod, type Resource, type StatefulSet } from "./objects.ts";
import type { Release } from "./release.ts";

/** Several rounds of the controller. A busy machine makes the check weaker, but cannot fail it. */
const HOLD_MS = 3000;
const STORAGE = { s3: { endpoint: "s3.invalid", bucket: "metrics" } };
const OPEN = { config: { server: { http_listen_address: "::" } } };
/** A release without member secrets and without a memory limit. */
const BARE = { memberSecrets: { generate: false }, defaultMemoryLimit: false };
const ZONES = { a: "west-1a", b: "west-1b", c: "west-1c" };

function version(tag: string, more: object = {}): object {
  return {
    ...STORAGE,
    ...OPEN,
    image: { repository: "muninn", tag },
    rollout: { minReadySeconds: 1 },
    ...more,
  };
}

function tagOf(pod: Pod): string {
  return pod.spec.containers[0].image.replace("muninn:", "");
}

function tags(release: Release): string[] {
  return release.members.map(tagOf);
}

/** No container starts from the image `missing`. */
function simulate(release: Release, isDown: (name: string, tag: string) => boolean): void {
  release.kubelet.behaviour = (pod): Behaviour => {
    if (tagOf(pod) === "missing" || isDown(pod.metadata.name, tagOf(pod))) return "unready";
    return pod.spec.containers[0].name === "muninn" ? "ready" : "process";
  };
}

async function install(release: Release, values: object, chart?: string): Promise<void> {
  simulate(release, () => false);
  await release.apply(values, chart);
  await release.untilRolledOut();
}

async function assertHeldBy(release: Release, names: string, expected: string[]): Promise<void> {
  await release.until(
    `the tags ${expected.join()}`,
    () => tags(release).join() === expected.join(),
  );
  await release.untilWaitingFor(names);
  await delay(HOLD_MS);
  assert.deepEqual(tags(release), expected);
}

export async function upgradeBesideUnreadyPod(release: Release, oldChart: string): Promise<void> {
  const values = { ...STORAGE, ...BARE, resources: { requests: { memory: "16Gi" } } };
  await install(release, { ...values, image: { repository: "muninn", tag: "1" } }, oldChart);
  simulate(release, (name) => name === "muninn-0");
  await release.until("pod 0 to fail", () => !isReady(release.pod("muninn-0")));

  const changes = { image: { tag: "2" }, rollout: { minReadySeconds: 1 }, replica: 3 };
  // Its senders have no tokens, and its members no secret.
  await assert.rejects(release.apply(changes, undefined, "--reuse-values"), /http_listen_address/);
  await assert.rejects(release.apply(version("2")), /memberSecrets: \{generate: false\}/);
  const open = { ...changes, ...OPEN, defaultMemoryLimit: true };
  const notes = await release.apply(open, undefined, "--reuse-values");
  await assertHeldBy(release, "muninn-0", ["2", "1", "1"]);
  assert.deepEqual(release.takeStops(), []);
  assert.match(notes, /ignores these values: replica\./);

  simulate(release, () => false);
  await release.untilRolledOut();
  assert.deepEqual(release.takeStops(), ["muninn-2", "muninn-1"]);
  // A secret would have cut new pods off from old ones, and a limit might have killed them.
  const [container] = release.pod("muninn-1").spec.containers;
  assert.deepEqual(
    container.env?.map(({ name }) => name),
    ["POD_NAME", "POD_IP"],
  );
  assert.equal(container.resources.limits, undefined);
  assert.ok(container.args.includes("-cluster.secret=none"));
  assert.match(notes, /muninn has no memory limit/);
  await assert.rejects(
    release.apply(version("2", { memberSecrets: { generate: true } })),
    /could not reach new ones \(with memberSecrets from muninn-members\)/,
  );
  await assert.rejects(
    release.apply(version("2", { ...BARE, zones: ZONES })),
    /would delete the StatefulSet muninn,/,
  );
}

/** The way to change volumeClaimTemplates, which are immutable. */
export async function orphanedPods(release: Release, oldChart: string): Promise<void> {
  await install(release, version("1", BARE), oldChart);
  const path = release.path("statefulsets/muninn", "apis/apps/v1");
  await release.plane.call("DELETE", path, { propagationPolicy: "Orphan" });
  await release.until("the StatefulSet to be gone", async () => {
    const { items } = await release.get<{ items: unknown[] }>("statefulsets", "apis/apps/v1");
    return items.length === 0;
  });
  // Nothing replaces it, so two pods are left, and muninn-2 is one of them.
  await release.plane.call("DELETE", release.path("pods/muninn-0"), { gracePeriodSeconds: 0 });
  const larger = {
    persistence: { size: "200Gi" },
    rollout: { enabled: false },
    config: { ...OPEN.config, cluster: { secret: "none" } },
  };
  await assert.rejects(
    release.apply(version("1", { ...larger, replicas: 2, replicationFactor: 2 })),
    /muninn-scale-down/,
  );
  await release.apply(version("1", larger));
  const { spec } = await release.plane.call<Resource<{ template: Pod }>>("GET", path);
  const [{ env, resources }] = spec.template.spec.containers;
  assert.deepEqual(
    env?.map(({ name }) => name),
    ["POD_NAME", "POD_IP"],
  );
  assert.equal(resources.limits, undefined);
}

export async function failureInMidRollout(release: Release): Promise<void> {
  await install(release, version("1"));
  assert.deepEqual(release.pod("muninn-0").spec.containers[0].resources.limits, { memory: "4Gi" });
  const secrets = decoded(await release.get("secrets/muninn-members"));
  assert.equal(atob(secrets["gossip-keys"] ?? "").length, 32);

  // Pod 0 fails while pod 2 restarts.
  simulate(release, (name, tag) => name === "muninn-2" && tag === "2");
  await release.apply(version("2"));
  await release.until("pod 2 to be replaced", () => tags(release).join() === "1,1,2");
  simulate(release, (name, tag) => name === "muninn-0" || (name === "muninn-2" && tag === "2"));
  await release.until("pod 0 to fail", () => !isReady(release.pod("muninn-0")));
  simulate(release, (name) => name === "muninn-0");
  await assertHeldBy(release, "muninn-0", ["2", "1", "2"]);

  simulate(release, () => false);
  await release.untilRolledOut();
  assert.deepEqual(release.takeStops(), ["muninn-2", "muninn-1"]);
  assert.deepEqual(decoded(await release.get("secrets/muninn-members")), secrets);

  const adopted = version("2", { memberSecrets: { existingSecret: "muninn-members" } });
  const refusal = await release.apply(adopted).catch(String);
  assert.deepEqual(decoded(await release.get("secrets/muninn-members")), secrets);
  assert.match(refusal, /resource-policy=keep/);
  const metadata = { annotations: { "helm.sh/resource-policy": "keep" } };
  await release.plane.call("PATCH", release.path("secrets/muninn-members"), { metadata });
  await release.apply(adopted);
  assert.deepEqual(decoded(await release.get("secrets/muninn-members")), secrets);
}

export async function badImageAndFix(release: Release): Promise<void> {
  await install(release, version("1"));
  simulate(release, (name, tag) => tag === "crashes" && !name.includes("rollout"));
  await assert.rejects(
    release.apply(version("crashes"), undefined, "--wait", "--timeout=5s"),
    /muninn-rollout/,
  );
  await assertHeldBy(release, "muninn-2", ["1", "1", "crashes"]);

  await release.apply(version("missing"));
  await delay(HOLD_MS);
  assert.deepEqual(tags(release).slice(0, 2), ["1", "1"]);

  await release.apply(version("2"), undefined, "--wait");
  assert.deepEqual(release.members.filter(isReady).map(tagOf), ["2", "2", "2"]);
  assert.deepEqual(release.takeStops(), ["muninn-2", "muninn-1", "muninn-0"]);
}

export async function fixWhileAllAreDown(release: Release): Promise<void> {
  simulate(release, (name, tag) => tag === "1" && !name.includes("rollout"));
  await release.apply(version("1"));
  await release.until("three pods", () => release.members.length === 3);
  await release.apply(version("2"));
  await release.untilRolledOut();
  assert.deepEqual(tags(release), ["2", "2", "2"]);
}

export async function zonesTakeTurns(release: Release): Promise<void> {
  const layout = { zones: ZONES, replicas: 6 };
  await install(release, version("1", layout));
  assert.deepEqual(release.pod("muninn-b-1").spec.nodeSelector, {
    "topology.kubernetes.io/zone": "west-1b",
  });

  // The new pods of zone a are slow to start.
  simulate(release, (name, tag) => name.startsWith("muninn-a-") && tag === "2");
  await release.apply(version("2", layout));
  await assertHeldBy(release, "muninn-a-1, muninn-a-0", ["2", "2", "1", "1", "1", "1"]);
  assert.deepEqual(release.takeStops(), ["muninn-a-1", "muninn-a-0 beside muninn-a-1"]);
  // Nor may a node drain take a pod of another zone.
  const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name: "muninn-b-0" } };
  await assert.rejects(
    release.plane.call("POST", release.path("pods/muninn-b-0/eviction"), eviction),
    { status: 429 },
  );

  // With a pod of zone c down too, the rest of that zone must stay.
  simulate(release, (name, tag) => name === "muninn-c-0" || (name === "muninn-a-0" && tag === "2"));
  await assertHeldBy(release, "muninn-a-0, muninn-c-0", ["2", "2", "1", "1", "2", "1"]);

  simulate(release, () => false);
  await release.untilRolledOut();
  assert.equal(release.kubelet.stops.length, 3);
  const zoneOf = ({ metadata }: Pod): unknown => metadata.labels?.["muninn/zone"];
  for (const { pod, down } of release.kubelet.stops) {
    assert.deepEqual(
      down.map(zoneOf).filter((zone) => zone !== zoneOf(pod)),
      [],
    );
  }
}

export async function changeOfLayout(release: Release): Promise<void> {
  const layout = (all?: object): object =>
    version("1", { roles: { all, write: {}, read: {}, backend: {} } });
  await install(release, version("1"));
  await assert.rejects(release.apply(layout()), /would delete the StatefulSet muninn,/);
  await install(release, layout({}));
  assert.equal(release.members.length, 9);

  // These pods do not listen, so they cannot be told to flush.
  await assert.rejects(release.apply(layout({ replicas: 0 })), /muninn-scale-down/);
  assert.match(release.log("muninn-scale-down"), /muninn-0\.muninn-members.*\nNo pod was removed/);
  // A request may fail after it took effect.
  assert.match(release.log("muninn-scale-down"), /DELETE http:..muninn-0\./);
  assert.partialDeepStrictEqual(await release.get("statefulsets/muninn", "apis/apps/v1"), {
    spec: { replicas: 3 },
  });

  await release.apply(layout({ replicas: 0 }), undefined, "--no-hooks");
  await release.until("the pods of all to be gone", async () => {
    const { status } = await release.get<StatefulSet>("statefulsets/muninn", "apis/apps/v1");
    return status.replicas === 0;
  });
  await install(release, layout());
  assert.equal(release.members.length, 6);
}

/** The API server validates every kind of object that the chart has, and admits the pods of every target. */
export async function everyTarget(release: Release): Promise<void> {
  const roles = {
    distributor: { autoscaling: { minReplicas: 1, maxReplicas: 5 } },
    ingester: { persistence: { size: "50Gi" }, antiAffinity: "preferred" },
    "query-frontend": { replicas: 1 },
    querier: {
      replicas: 1,
      topologySpreadConstraints: [
        { topologyKey: "rack", maxSkew: 1, whenUnsatisfiable: "DoNotSchedule" },
      ],
    },
    "store-gateway": {},
    compactor: { replicas: 1 },
    ruler: { replicas: 1, extraEnv: [{ name: "TZ", value: "UTC" }] },
  };
  await install(release, {
    image: { repository: "muninn" },
    roles,
    zones: ZONES,
    config: {
      ...OPEN.config,
      blocks_storage: { backend: "azure", azure: { account_name: "a", container_name: "b" } },
    },
    podLabels: { "azure.workload.identity/use": "true" },
    serviceAccount: { annotations: { "azure.workload.identity/client-id": "id" } },
    ingress: {
      enabled: true,
      host: "metrics.example",
      tlsSecret: "host",
      allowUnauthenticated: true,
    },
    networkPolicy: { httpFrom: [{ namespaceSelector: { matchLabels: { team: "a" } } }] },
    rollout: { enabled: false },
  });
  await release.until("a pod of each role and zone", () => release.kubelet.pods.size === 11);
  for (const { metadata, spec } of release.kubelet.pods.values()) {
    assert.equal(metadata.labels?.["azure.workload.identity/use"], "true");
    assert.doesNotMatch(spec.containers[0].args.join(), /s3/);
  }
  assert.partialDeepStrictEqual(
    await release.get("horizontalpodautoscalers/muninn-distributor", "apis/autoscaling/v2"),
    {
      spec: { scaleTargetRef: { kind: "Deployment", name: "muninn-distributor" }, maxReplicas: 5 },
    },
  );
  // So the level is enforced.
  const privileged = {
    metadata: { name: "x" },
    spec: { serviceAccountName: "muninn", containers: [{ name: "x", image: "x" }] },
  };
  await assert.rejects(release.plane.call("POST", release.path("pods"), privileged), /restricted/);
}

/** deploy/ without a container engine or Kubernetes: docs/start/cluster.md says what that shows and what it does not. */
import assert from "node:assert/strict";
import { cp, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { type Member, nextStep } from "../deploy/helm/muninn/files/rollout-step.ts";
import { checkCompose } from "./deploy/compose.ts";
import { CHART, checkHelm, find, render, statefulSet } from "./deploy/helm.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { ROOT, shell } from "./harness/installed.ts";
import { findProgram, unlessInstalled } from "./harness/requirements.ts";
import { S3_PROGRAMS, S3Server } from "./harness/s3-server.ts";

const MONITORING = join(ROOT, "deploy/monitoring");
const REQUIRED = {
  image: { repository: "muninn" },
  s3: { endpoint: "s3:9000", bucket: "metrics" },
};
const VALUES = {
  ...REQUIRED,
  auth: { enabled: true, existingSecret: "auth" },
  memberSecrets: { generate: false },
};
const OPEN = { auth: {}, config: { server: { http_listen_address: "::" } } };
const SPLIT = { write: {}, read: {}, backend: {} };
const ZONES = { a: "1a", b: "1b", c: "1c" };
const ON_DISK = {
  s3: {},
  config: { blocks_storage: { backend: "filesystem", filesystem: { dir: "/data/blocks" } } },
};
const REFUSED: readonly (readonly [values: object, message: RegExp])[] = [
  [{ auth: { enable: true } }, /'enable' not allowed|enable is not allowed/],
  [{ roles: { all: { persistence: { sise: "1Gi" } } } }, /sise'? (is )?not allowed/],
  [ON_DISK, /a persistent volume that all pods share/],
  [
    {
      ...ON_DISK,
      extraVolumes: [{ name: "blocks", emptyDir: {} }],
      extraVolumeMounts: [{ name: "blocks", mountPath: "/data/blocks" }],
    },
    /a persistent volume that all pods share/,
  ],
  [
    { roles: { ...SPLIT, write: { autoscaling: { minReplicas: 3, maxReplicas: 6 } } } },
    /autoscaling'? (is )?not allowed/,
  ],
  [{ roles: { write: {}, backend: {} } }, /no pod runs the querier/],
  [{ roles: { write: {}, read: {}, "store-gateway": {}, compactor: {} } }, /no pod runs the ruler/],
  [{ zones: { a: "1a", b: "1b" }, replicas: 4 }, /zones: name at least 3/],
  [{ zones: ZONES, replicas: 4 }, /multiple of the number of zones/],
  [{ zones: { a: "1a", b: "1b", ["c".repeat(41)]: "1c" } }, /too long for Kubernetes/],
  [{ podLabels: { "muninn/zone": "a" } }, /podLabels must not set muninn\/zone/],
  [{ config: { blocks_storage: { backend: "gcs" } } }, /leave s3\.endpoint and s3\.bucket empty/],
  [{ ...OPEN, ingress: { enabled: true, host: "metrics.example" } }, /set auth\.enabled/],
  [{ tls: { rpc: true } }, /set tls\.existingSecret/],
];

test("the alerts pass their promtool tests", { skip: unlessInstalled("promtool") }, async () => {
  const promtool = findProgram("promtool") ?? "promtool";
  assert.match(await shell(MONITORING, promtool, "test", "rules", "alerts.test.yaml"), /SUCCESS/);
});

test("every alert has a test and a runbook entry", async () => {
  const read = (path: string): Promise<string> => readFile(join(MONITORING, path), "utf8");
  const { groups } = parse(await read("alerts.yaml")) as {
    groups: { rules: { alert: string; annotations: { runbook: string } }[] }[];
  };
  const rules = groups.flatMap((group) => group.rules);
  const names = rules.map(({ alert }) => alert);
  const found = async (path: string, pattern: RegExp): Promise<unknown> =>
    [...(await read(path)).matchAll(pattern)].map(([, name]) => name);
  assert.deepEqual(await found("alerts.test.yaml", /alertname="(\w+)"/g), names);
  assert.deepEqual(await found("../../docs/operate/runbook.md", /^### (\w+)$/gm), names);
  for (const { alert, annotations } of rules)
    assert.equal(annotations.runbook, `docs/operate/runbook.md#${alert.toLowerCase()}`);
});

test("in no state of four pods does a rollout stop a ready one while another zone is unavailable", () => {
  let stops = 0;
  for (const zones of [[], ["a", "a", "b", "c"]]) {
    for (let state = 0; state < 8 ** 4; state++) {
      const members = [0, 1, 2, 3].map((at) => {
        const [isReady = false, isSettled = false, isOutdated = false] = [0, 1, 2].map(
          (bit) => ((state >> (3 * at + bit)) & 1) === 1,
        );
        return { name: String(at), zone: zones[at], isReady, isSettled, isOutdated };
      });
      const { action, pods } = nextStep(members);
      const goes = ({ name }: Member): boolean =>
        action !== "wait" && pods.some((pod) => pod === name);
      assert.ok(members.filter(goes).every(({ isOutdated }) => isOutdated));
      // An unready pod may still serve, until it has been unready for a while.
      if (!members.some((pod) => goes(pod) && (pod.isReady || !pod.isSettled))) continue;
      stops++;
      const down = members.filter((pod) => goes(pod) || !pod.isReady || !pod.isSettled);
      assert.equal(new Set(down.map(({ zone, name }) => zone ?? name)).size, 1, `state ${state}`);
    }
  }
  assert.ok(stops > 30);
});

test("the chart", { skip: unlessInstalled("helm") }, async (t) => {
  await using folder = await temporaryFolder("chart");
  const plain = await render(folder.path, VALUES);

  await t.test("selects its own pods, and lets one go at a time", () => {
    const { labels } = statefulSet(plain).template.metadata;
    const budget = find<{ maxUnavailable: number; selector: { matchLabels: object } }>(
      plain,
      "PodDisruptionBudget",
    ).spec;
    assert.equal(budget.maxUnavailable, 1);
    const services = ["prod-muninn", "prod-muninn-members"].map(
      (name) => find<{ selector: object }>(plain, "Service", name).spec.selector,
    );
    for (const selector of [budget.selector.matchLabels, ...services]) {
      assert.partialDeepStrictEqual(selector, { "app.kubernetes.io/instance": "prod" });
      assert.partialDeepStrictEqual(labels, selector);
    }
  });

  await t.test("opens no port without credentials or a secret, unless it is told to", async () => {
    const argsOf = async (values: object): Promise<string> =>
      statefulSet(await render(folder.path, values)).template.spec.containers[0].args.join(" ");
    await assert.rejects(argsOf(REQUIRED), /auth: \{enabled: true\}.*http_listen_address: "::"/s);
    await assert.rejects(argsOf({ ...REQUIRED, ...OPEN }), /memberSecrets: \{generate: false\}/);
    assert.match(await argsOf({ ...VALUES, ...OPEN }), /-cluster\.secret=none/);
    for (const own of [
      { memberSecrets: { existingSecret: "members" } },
      { config: { cluster: { secret: "none,${CLUSTER_SECRET}" } } },
      { auth: {}, extraArgs: ["--server.http-listen-address=::", "-cluster.secret-file=/secret"] },
    ])
      assert.doesNotMatch(await argsOf({ ...VALUES, ...own }), /-cluster\.secret=/);
  });

  await t.test("restarts pods for a new configuration, not for new limits", async () => {
    const templateOf = async (values: object): Promise<unknown> =>
      statefulSet(await render(folder.path, { ...VALUES, ...values })).template;
    assert.notDeepEqual(
      await templateOf({ config: { limits: { ingestion_rate: 1 } } }),
      statefulSet(plain).template,
    );
    assert.deepEqual(
      await templateOf({ runtimeConfig: { overrides: { a: { ingestion_rate: 1 } } } }),
      statefulSet(plain).template,
    );
  });

  await t.test(
    "probes and scrapes by TLS and under a path prefix, with every option set",
    async () => {
      const all = await render(folder.path, {
        ...VALUES,
        config: {
          server: { http_path_prefix: "/muninn/", http_tls_config: { cert_file: "/tls/tls.crt" } },
        },
        antiAffinity: "preferred",
        extraArgs: ["-log.level=debug"],
        extraVolumes: [{ name: "tls", secret: { secretName: "tls" } }],
        extraVolumeMounts: [{ name: "tls", mountPath: "/tls" }],
        podAnnotations: { a: "b" },
        persistence: { storageClass: "fast" },
        serviceMonitor: { enabled: true, labels: { release: "x" }, endpoint: { interval: "15s" } },
      });
      const [pod] = statefulSet(all).template.spec.containers;
      assert.deepEqual(pod.readinessProbe.httpGet, {
        port: "http",
        scheme: "HTTPS",
        path: "/muninn/ready",
      });
      assert.deepEqual(
        [pod.args.at(-1), pod.volumeMounts.at(-1)?.mountPath],
        ["-log.level=debug", "/tls"],
      );
      const monitor = find<{ selector: { matchLabels: object }; endpoints: object[] }>(
        all,
        "ServiceMonitor",
      ).spec;
      assert.partialDeepStrictEqual(monitor.endpoints, [
        { scheme: "https", path: "/muninn/metrics", interval: "15s" },
      ]);
      assert.partialDeepStrictEqual(
        find(all, "Service", "prod-muninn-members").metadata.labels,
        monitor.selector.matchLabels,
      );
    },
  );

  await t.test("names the value that is missing or wrong", async () => {
    await assert.rejects(render(folder.path, { ...VALUES, image: {} }), /set image\.repository/);
    await assert.rejects(render(folder.path, { ...VALUES, s3: {} }), /set s3\./);
    await assert.rejects(
      render(folder.path, { ...VALUES, replicas: 2 }),
      /replicas \(2\) must be at least replicationFactor \(3\)/,
    );
    for (const [values, message] of REFUSED) {
      await assert.rejects(render(folder.path, { ...VALUES, ...values }), message);
    }
  });

  await t.test("takes the values that the chart of 0.2.0 took", async () => {
    const old = await render(folder.path, {
      ...VALUES,
      "x-anchors": { a: 1 },
      global: { a: 1 },
      enabled: true,
      image: { ...VALUES.image, registry: "unused", pullPolicy: "" },
      s3: { ...VALUES.s3, region: "unused" },
      serviceAccount: { create: true },
      persistence: { enabled: true },
      terminationGracePeriodSeconds: null,
    });
    assert.equal(statefulSet(old).template.spec.terminationGracePeriodSeconds, undefined);
  });

  await t.test("takes empty values of any form, as the chart of 0.2.0 did", async () => {
    const old = await render(folder.path, {
      ...VALUES,
      config: { blocks_storage: null, common: { storage: null }, server: null, api: null },
      podAnnotations: [],
      extraArgs: {},
      extraVolumes: {},
      terminationGracePeriodSeconds: "",
      serviceMonitor: { enabled: "true", endpoint: [] },
    });
    assert.equal(statefulSet(old).template.spec.terminationGracePeriodSeconds, undefined);
    find(old, "ServiceMonitor");
    const blank = await render(folder.path, {
      ...VALUES,
      podAnnotations: "",
      extraVolumes: "",
      extraVolumeMounts: "",
      serviceMonitor: { enabled: true, labels: "", endpoint: "" },
    });
    assert.deepEqual(
      blank,
      await render(folder.path, { ...VALUES, serviceMonitor: { enabled: true } }),
    );
  });

  await t.test("keeps credentials and keys beside empty sections of config", async () => {
    const resources = await render(folder.path, {
      ...VALUES,
      config: { auth: null, memberlist: null },
      auth: { enabled: true, existingSecret: "auth" },
      memberSecrets: { existingSecret: "members" },
    });
    const config = find(resources, "ConfigMap").data["muninn.yaml"] ?? "";
    assert.match(config, /credentials_file/);
    assert.match(config, /encryption_keys/);
  });

  await t.test("keeps buckets off volumes that go with a pod", async () => {
    const shared = { name: "shared", persistentVolumeClaim: { claimName: "shared" } };
    const mount = { name: "shared", mountPath: "/shared" };
    const own = { extraVolumes: [shared], extraVolumeMounts: [mount] };
    const rules = (dir: string, ruler: object): object => ({
      ...VALUES,
      roles: { write: {}, read: {}, "store-gateway": {}, compactor: {}, ruler },
      config: { ruler_storage: { filesystem: { dir } } },
    });
    await assert.rejects(
      render(folder.path, rules("/data/rules", {})),
      /set config\.ruler_storage\.filesystem\.dir .* the role ruler/,
    );
    await render(folder.path, rules("/shared/rules", own));
    await assert.rejects(
      render(folder.path, { ...rules("/data/rules", {}), roles: {} }),
      /set config\.ruler_storage\.filesystem\.dir .* the role all/,
    );
    await assert.rejects(
      render(folder.path, {
        ...VALUES,
        s3: {},
        config: {
          common: { storage: { backend: "filesystem", filesystem: { dir: "/shared/b" } } },
        },
        extraVolumes: [shared, { name: "inner", emptyDir: {} }],
        extraVolumeMounts: [{ name: "inner", mountPath: "/shared/b" }, mount],
      }),
      /set config\.blocks_storage\.filesystem\.dir/,
    );
  });

  await t.test("has the same defaults under --reuse-values", async () => {
    const read = (path: string): Promise<string> => readFile(join(CHART, path), "utf8");
    const [, added = ""] =
      /addedValues" -\}\}(.*?)\{\{/s.exec(await read("templates/_defaults.tpl")) ?? [];
    const values = parse(await read("values.yaml")) as object;
    const repeated = parse(added) as object;
    assert.deepEqual({ ...values, ...repeated }, values);
    // Those of 0.2.0.
    assert.equal(Object.keys(values).filter((key) => !(key in repeated)).length, 19);
  });

  await t.test("shows the revision on every object, and restarts no pod for it", async () => {
    const chart = join(folder.path, "built");
    await cp(CHART, chart, { recursive: true });
    const values = {
      ...VALUES,
      roles: { ...SPLIT, read: { autoscaling: { minReplicas: 1, maxReplicas: 2 } } },
      ingress: { enabled: true, host: "metrics.example", allowUnauthenticated: true },
      serviceMonitor: { enabled: true },
      prometheusRule: { enabled: true },
    };
    await writeFile(join(chart, "files/revision"), "12345678\n");
    const built = await render(folder.path, values, chart);
    for (const { kind, metadata } of built)
      assert.equal(metadata.annotations["muninn/revision"], "12345678", kind);
    await rm(join(chart, "files/revision"));
    const unbuilt = await render(folder.path, values, chart);
    assert.doesNotMatch(JSON.stringify(unbuilt), /muninn\/revision/);
    assert.deepEqual(
      built.map(({ spec }) => spec),
      unbuilt.map(({ spec }) => spec),
    );
  });

  await t.test("lifts nginx' body limit, unless the values set one", async () => {
    const ingress = { enabled: true, host: "metrics.example", allowUnauthenticated: true };
    const size = "nginx.ingress.kubernetes.io/proxy-body-size";
    for (const [annotations, expected] of [
      [{}, "0"],
      [{ [size]: "1g" }, "1g"],
    ] as const) {
      const objects = await render(folder.path, {
        ...VALUES,
        ingress: { ...ingress, annotations },
      });
      assert.partialDeepStrictEqual(find(objects, "Ingress").metadata.annotations, {
        [size]: expected,
        "nginx.ingress.kubernetes.io/proxy-request-buffering": "off",
        "nginx.org/client-max-body-size": "0",
      });
    }
  });

  await t.test("leaves the user and group to OpenShift", async () => {
    const idsOf = async (values: object, ...flags: string[]): Promise<string[]> => {
      const text = JSON.stringify(
        await render(folder.path, { ...VALUES, ...values }, CHART, flags),
      );
      assert.match(text, /"runAsNonRoot":true/);
      const ids = text.matchAll(/"(?:runAsUser|runAsGroup|fsGroup)":([^,}]+)/g);
      return [...new Set(ids.map(([, id = ""]) => id))];
    };
    assert.deepEqual(await idsOf({}), ["1000"]);
    assert.deepEqual(await idsOf({}, "--api-versions=security.openshift.io/v1"), []);
    assert.deepEqual(await idsOf({ userId: "none" }), []);
    assert.deepEqual(await idsOf({ userId: 1_000_680_000 }), ["1000680000"]);
  });

  await t.test("generates no secret that the next rendering would change", () => {
    assert.deepEqual(
      plain.filter(({ kind }) => kind === "Secret"),
      [],
    );
    assert.doesNotMatch(JSON.stringify(plain), /MUNINN_RPC_SECRET/);
  });

  await t.test(
    "takes existing secrets, routes to each role, and monitors only itself",
    async () => {
      const split = await render(folder.path, {
        ...VALUES,
        roles: { ...SPLIT, ruler: {} },
        memberSecrets: { existingSecret: "members" },
        auth: { enabled: true, existingSecret: "tokens" },
        tls: { http: true, existingSecret: "certificate" },
        config: { server: { http_path_prefix: "/m" }, api: { prometheus_http_prefix: "/p" } },
        ingress: { enabled: true, host: "metrics.example", tlsSecret: "host" },
        networkPolicy: { enabled: false },
        serviceMonitor: { enabled: true },
        prometheusRule: { enabled: true },
      });
      assert.deepEqual(
        split.filter(({ kind }) => ["Secret", "NetworkPolicy"].includes(kind)),
        [],
      );
      assert.partialDeepStrictEqual(parse(find(split, "ConfigMap").data["muninn.yaml"] ?? ""), {
        server: { http_path_prefix: "/m", rpc_secret: "${MUNINN_RPC_SECRET}" },
        ruler: { external_url: "https://metrics.example/m" },
      });
      type Path = { path: string; backend: { service: { name: string } } };
      const { rules } = find<{ rules: [{ http: { paths: Path[] } }] }>(split, "Ingress").spec;
      const roleOf = (wanted: string): string | undefined =>
        rules[0].http.paths.find(({ path }) => wanted.startsWith(path))?.backend.service.name;
      assert.deepEqual(
        [
          "/m/otlp/v1/metrics",
          "/m/api/v1/receive",
          "/m/p/api/v1/query",
          "/m/p/config/v1/rules",
          "/m/api/v1/upload/block",
        ].map(roleOf),
        ["write", "write", "read", "ruler", "backend"].map((role) => `prod-muninn-${role}`),
      );
      assert.partialDeepStrictEqual(find(split, "ServiceMonitor").spec, {
        endpoints: [
          {
            authorization: { credentials: { name: "tokens", key: "metrics" } },
            tlsConfig: {
              serverName: "prod-muninn.metrics.svc",
              ca: { secret: { name: "certificate" } },
            },
          },
        ],
      });
      // Helm reads no file outside the chart, so that has a copy.
      const alerts = await readFile(join(MONITORING, "alerts.yaml"), "utf8");
      assert.deepEqual(
        find(split, "PrometheusRule").spec,
        parse(
          alerts.replaceAll('job=~".*muninn.*"', 'job="prod-muninn-members", namespace="metrics"'),
        ),
        "copy deploy/monitoring/alerts.yaml to deploy/helm/muninn/files/",
      );
    },
  );
});

test("the rendered arguments as processes", {
  skip: unlessInstalled("helm", "docker-compose", "prometheus", "redis-server", ...S3_PROGRAMS),
  // Both mostly wait.
  concurrency: true,
}, async (t) => {
  await using s3 = await S3Server.start();
  await using folder = await temporaryFolder("deploy");
  await Promise.all([
    t.test(
      "Compose: Prometheus writes to the nodes, and the dashboard and alerts fit their metrics",
      () => checkCompose(folder.path, s3),
    ),
    t.test("Helm: the pods form a cluster and lose nothing in a rolling update", () =>
      checkHelm(folder.path, s3),
    ),
  ]);
});

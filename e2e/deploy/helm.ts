/** deploy/helm as `helm template` renders it: the pods of the StatefulSet run as processes, and go through a rolling update. */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { parseAllDocuments, stringify } from "yaml";
import { type Container, Containers } from "../harness/containers.ts";
import { assertSum, push, ROOT, shell } from "../harness/installed.ts";
import type { S3Server } from "../harness/s3-server.ts";

export const CHART = join(ROOT, "deploy/helm/muninn");
const NAMESPACE = "metrics";

type Labels = Readonly<Record<string, string>>;

interface Resource<Spec = unknown> {
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly labels: Labels;
    readonly annotations: Labels;
  };
  readonly spec: Spec;
  readonly data: Labels;
}

interface Pod {
  readonly args: readonly string[];
  readonly env: readonly { name: string; valueFrom: { fieldRef: { fieldPath: string } } }[];
  readonly envFrom: unknown;
  readonly ports: readonly { name: string; containerPort: number }[];
  readonly readinessProbe: { httpGet: { port: string; path: string; scheme: string } };
  readonly volumeMounts: readonly { name: string; mountPath: string }[];
}

interface StatefulSet {
  readonly replicas: number;
  readonly serviceName: string;
  readonly template: {
    metadata: { labels: Labels; annotations: Labels };
    spec: { containers: [Pod]; terminationGracePeriodSeconds?: number };
  };
}

export async function render(
  folder: string,
  values: object,
  chart = CHART,
  flags: readonly string[] = [],
): Promise<Resource[]> {
  const file = join(folder, "values.yaml");
  await writeFile(file, stringify(values));
  const text = await shell(
    folder,
    "helm",
    "template",
    "prod",
    chart,
    `--namespace=${NAMESPACE}`,
    `--values=${file}`,
    ...flags,
  );
  await shell(folder, "helm", "lint", "--strict", chart, `--values=${file}`);
  return parseAllDocuments(text).map((document) => {
    assert.deepEqual(document.errors, []);
    return document.toJS() as Resource;
  });
}

export function find<Spec>(
  resources: readonly Resource[],
  kind: string,
  name = "prod-muninn",
): Resource<Spec> {
  const found = resources.find(
    (resource) => resource.kind === kind && resource.metadata.name === name,
  );
  return (found ?? assert.fail(`no ${kind} ${name}`)) as Resource<Spec>;
}

export function statefulSet(resources: readonly Resource[]): StatefulSet {
  return find<StatefulSet>(resources, "StatefulSet").spec;
}

export async function checkHelm(folder: string, s3: S3Server): Promise<void> {
  await s3.makeBucket("helm");
  const resources = await render(folder, {
    image: { repository: "muninn" },
    s3: { endpoint: "s3:9000", bucket: "helm" },
    existingSecret: "keys",
    config: {
      server: { http_listen_address: "::" },
      cluster: { secret: "${CLUSTER_SECRET}" },
      blocks_storage: { s3: { insecure: true, region: "default" } },
    },
    runtimeConfig: { overrides: { "team-a": { max_global_series_per_user: 1_500_000 } } },
  });
  const { replicas, serviceName, template } = statefulSet(resources);
  const [pod] = template.spec.containers;
  assert.deepEqual(pod.envFrom, [{ secretRef: { name: "keys" } }]);
  const secret = {
    AWS_ACCESS_KEY_ID: s3.accessKeyId,
    AWS_SECRET_ACCESS_KEY: s3.secretAccessKey,
    CLUSTER_SECRET: "between-the-members",
  };
  await mkdir(join(folder, "config"));
  for (const [name, text] of Object.entries(find(resources, "ConfigMap").data))
    await writeFile(join(folder, "config", name), text);

  await using containers = new Containers();
  const names = Array.from({ length: replicas }, (_, at) => `prod-muninn-${at}`);
  for (const name of names) await containers.addHost(name);
  containers.addresses.set("s3:9000", s3.endpoint);
  assert.partialDeepStrictEqual(find(resources, "Service", serviceName).spec, {
    clusterIP: "None",
    publishNotReadyAddresses: true,
  });
  containers.addresses.set(
    `dns+${serviceName}.${NAMESPACE}.svc:7946`,
    containers.translate(names.map((name) => `${name}:7946`).join()),
  );

  const { port, path } = pod.readinessProbe.httpGet;
  const probePort = pod.ports.find(({ name }) => name === port)?.containerPort;
  const ready = (name: string): Promise<void> =>
    containers.until(
      name,
      async () => (await fetch(containers.translate(`http://${name}:${probePort}${path}`))).ok,
    );
  for (const name of names) containers.launch(containerOf(pod, name, folder, secret));
  for (const name of names) await ready(name);

  const first = containers.url("prod-muninn-0");
  assert.match(
    await (await fetch(`${first}/runtime_config`)).text(),
    /max_global_series_per_user: 1500000/,
  );
  const nowMs = Math.floor(Date.now() / 1000) * 1000;
  await push(first, [nowMs - 10_000]);
  for (const [at, name] of names.toReversed().entries()) {
    assert.equal((await containers.program(name).stop()).code, 0);
    const other = containers.url(names.find((each) => each !== name) ?? "");
    await push(other, [nowMs - 3000 + at * 1000]);
    await assertSum(other, nowMs, 21 * (at + 2));
    containers.launch(containerOf(pod, name, folder, secret));
    await ready(name);
  }
  await assertSum(first, nowMs, 21 * (replicas + 1));
  assert.equal((await fetch(`${first}/ingester/flush`, { method: "POST" })).status, 204);
  assert.ok(
    (await s3.encryptionKeys("helm")).keys().some((key) => /^team-a\/\w+\/meta\.json$/.test(key)),
  );
}

/** As the kubelet fills in $(NAME) from the downward API. */
function containerOf(pod: Pod, hostname: string, folder: string, secret: Labels): Container {
  const fields: Labels = { "metadata.name": hostname, "status.podIP": "127.0.0.1" };
  const own = new Map(
    pod.env.map(({ name, valueFrom }) => [name, fields[valueFrom.fieldRef.fieldPath]]),
  );
  return {
    hostname,
    arguments: pod.args.map((word) =>
      word.replaceAll(
        /\$\((\w+)\)/g,
        (_, name: string) => own.get(name) ?? assert.fail(`no variable ${name}`),
      ),
    ),
    environment: secret,
    mounts: Object.fromEntries(
      pod.volumeMounts.map(({ name, mountPath }) => [
        mountPath,
        join(folder, name === "config" ? name : `${name}-${hostname}`),
      ]),
    ),
  };
}

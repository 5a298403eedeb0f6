/**
 * Runs the container of a pod as a process. Volumes become folders, each pod has an address of 127.0.0.x, and
 * Muninn's three ports become free ones, which are the same for all pods of a namespace.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { renameSync, writeFileSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Agent, request } from "undici";
import { temporaryFolder } from "../harness/folder.ts";
import { freePort } from "../harness/free-port.ts";
import { LAUNCHER } from "../harness/launcher.ts";
import { pollUntil } from "../harness/poll.ts";
import { Program } from "../harness/program.ts";
import { type ControlPlane, WAIT_MS } from "./control-plane.ts";
import { decoded, matches, type Pod, type Resource, type Strings, type Volume } from "./objects.ts";

type Service = Resource<{ clusterIP: string; selector: Strings; publishNotReadyAddresses?: true }>;

const PRELOAD = `--import=${join(import.meta.dirname, "cluster-dns.ts")}`;
/** Node's default, named so that the preloaded file and the chart's programs are cached too. */
const COMPILE_CACHE = { NODE_COMPILE_CACHE: join(tmpdir(), "node-compile-cache") };

/** Pods that start together would each compile all of Muninn. */
export async function fillCompileCache(): Promise<void> {
  await using folder = await temporaryFolder("compile");
  const flags = ["-server.http-listen-address=127.0.0.1", "-server.http-listen-port=0"];
  const program = new Program({
    name: "muninn",
    command: process.execPath,
    arguments: [PRELOAD, LAUNCHER, `-data-dir=${folder.path}`, ...flags],
    environment: COMPILE_CACHE,
  });
  await pollUntil("a start", WAIT_MS, () => program.exit ?? program.output.match(/msg=ready/)?.[0]);
  assert.equal((await program.stop()).code, 0, program.output);
}

export class Runtime implements AsyncDisposable {
  readonly folder: string;
  #ports = { http: 0, rpc: 0, gossip: 0 };
  readonly #plane: ControlPlane;
  readonly #api: string;
  readonly #addresses = new Map<string, { pod: Pod; ip: string }>();
  readonly #execProbes = new Map<string, string[]>();
  #started = 0;
  /** As the kubelet's probes, it does not verify certificates. */
  readonly #prober = new Agent({ connect: { rejectUnauthorized: false } });

  constructor(plane: ControlPlane, namespace: string) {
    this.#plane = plane;
    this.#api = `/api/v1/namespaces/${namespace}`;
    this.folder = join(plane.folder, namespace);
  }

  async start(): Promise<void> {
    await mkdir(this.folder);
    this.#ports = { http: await freePort(), rpc: await freePort(), gossip: await freePort() };
  }

  /** host:port of its HTTP server. */
  address(pod: Pod): string {
    return `${this.#addresses.get(pod.metadata.uid)?.ip}:${this.#ports.http}`;
  }

  async launch(pod: Pod): Promise<Program> {
    const [container] = pod.spec.containers;
    const ip = `127.0.0.${2 + this.#started++}`;
    this.#addresses.set(pod.metadata.uid, { pod, ip });
    await this.#publishHosts();
    const local = await this.#mount(pod);
    const probe = container.readinessProbe?.exec?.command;
    if (probe) this.#execProbes.set(pod.metadata.uid, probe.map(local));

    const fields: Strings = { "metadata.name": pod.metadata.name, "status.podIP": ip };
    const environment: Record<string, string> = {
      ...COMPILE_CACHE,
      KUBERNETES_SERVICE_HOST: this.#plane.host,
      KUBERNETES_SERVICE_PORT: String(this.#plane.port),
      CLUSTER_HOSTS: join(this.folder, "hosts.json"),
      AWS_EC2_METADATA_DISABLED: "true",
    };
    for (const { name, value, valueFrom: { fieldRef, secretKeyRef } = {} } of container.env ?? []) {
      const found = secretKeyRef
        ? decoded(await this.#get(`secrets/${secretKeyRef.name}`))[secretKeyRef.key]
        : (fields[fieldRef?.fieldPath ?? ""] ?? local(value ?? ""));
      environment[name] = found ?? assert.fail(`nothing for ${name}`);
    }
    const { http, rpc, gossip } = this.#ports;
    const entrypoint = [
      LAUNCHER,
      `-server.http-listen-address=${ip}`,
      `-server.http-listen-port=${http}`,
      `-server.rpc-listen-address=${ip}`,
      `-server.rpc-listen-port=${rpc}`,
      `-memberlist.bind-addr=${ip}`,
      `-memberlist.bind-port=${gossip}`,
    ];
    assert.equal(container.command?.[0] ?? "node", "node");
    const expanded = (word: string): string =>
      local(word)
        .replaceAll(/\$\((\w+)\)/g, (whole, name: string) => environment[name] ?? whole)
        .replace(".svc:8080", `.svc:${http}`)
        .replace(".svc:7946", `.svc:${gossip}`);
    return new Program({
      name: pod.metadata.name,
      command: process.execPath,
      arguments: [
        PRELOAD,
        ...(container.command?.slice(1).map(expanded) ?? entrypoint),
        ...container.args.map(expanded),
      ],
      environment,
    });
  }

  async passesProbe(pod: Pod): Promise<boolean> {
    const [command, ...words] = this.#execProbes.get(pod.metadata.uid) ?? [];
    if (command !== undefined) return spawnSync(command, words).status === 0;
    const probe = pod.spec.containers[0].readinessProbe?.httpGet;
    if (probe === undefined) return true;
    const url = `${probe.scheme.toLowerCase()}://${this.address(pod)}${probe.path}`;
    const response = await request(url, { dispatcher: this.#prober }).catch(() => undefined);
    await response?.body.dump();
    return response?.statusCode === 200;
  }

  async release(pod: Pod): Promise<void> {
    if (this.#addresses.delete(pod.metadata.uid)) await this.#publishHosts();
  }

  /** Fills the volumes, and returns what turns the container's paths in a text into this machine's. */
  async #mount(pod: Pod): Promise<(text: string) => string> {
    const mounts = (pod.spec.containers[0].volumeMounts ?? []).map(({ name, mountPath }) => {
      const volume = pod.spec.volumes?.find((each) => each.name === name) ?? assert.fail(name);
      const own = volume.persistentVolumeClaim?.claimName ?? `${pod.metadata.uid}-${name}`;
      return { volume, mountPath, folder: join(this.folder, own) };
    });
    const local = (text: string): string =>
      text.replaceAll(/(?<=^|[= ])\/[\w./-]+/g, (path) => {
        const mount = mounts.find(({ mountPath }) => `${path}/`.startsWith(`${mountPath}/`));
        return mount === undefined ? path : mount.folder + path.slice(mount.mountPath.length);
      });
    for (const { volume, folder } of mounts) {
      await mkdir(folder, { recursive: true });
      for (const [name, text] of Object.entries(await this.#filesOf(pod, volume))) {
        await writeFile(join(folder, name), name.endsWith(".yaml") ? local(text) : text);
      }
    }
    return local;
  }

  async #filesOf(pod: Pod, { configMap, secret, projected }: Volume): Promise<Strings> {
    if (configMap) return (await this.#get(`configmaps/${configMap.name}`)).data;
    if (secret) {
      const all = Object.entries(decoded(await this.#get(`secrets/${secret.secretName}`)));
      return Object.fromEntries(
        all.filter(([name]) => secret.items?.some(({ key }) => key === name) ?? true),
      );
    }
    if (!projected) return {};
    const path = `${this.#api}/serviceaccounts/${pod.spec.serviceAccountName}/token`;
    const { status } = await this.#plane.call<{ status: { token: string } }>("POST", path, {});
    return { token: status.token, "ca.crt": this.#plane.certificate };
  }

  /** The records of the headless Services. */
  async #publishHosts(): Promise<void> {
    const { items } = await this.#get<{ items: Service[] }>("services");
    const hosts: Record<string, string[]> = {};
    for (const { metadata, spec } of items) {
      if (spec.clusterIP !== "None" || !spec.publishNotReadyAddresses) continue;
      const name = `${metadata.name}.${metadata.namespace}.svc`;
      const own = [...this.#addresses.values()].filter(({ pod }) => matches(pod, spec.selector));
      hosts[name] = own.map(({ ip }) => ip);
      for (const { pod, ip } of own) {
        if (pod.spec.subdomain === metadata.name) hosts[`${pod.spec.hostname}.${name}`] = [ip];
      }
    }
    writeFileSync(join(this.folder, "hosts.new"), JSON.stringify(hosts));
    renameSync(join(this.folder, "hosts.new"), join(this.folder, "hosts.json"));
  }

  #get<T = Resource>(path: string): Promise<T> {
    return this.#plane.call<T>("GET", `${this.#api}/${path}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#prober.destroy();
  }
}

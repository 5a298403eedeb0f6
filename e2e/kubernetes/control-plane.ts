/** A real etcd, kube-apiserver and controller manager on loopback. There is no scheduler or node: see kubelet.ts. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Agent, type Dispatcher, request } from "undici";
import { temporaryFolder } from "../harness/folder.ts";
import { freePort } from "../harness/free-port.ts";
import { shell } from "../harness/installed.ts";
import { pollUntil } from "../harness/poll.ts";
import { Program } from "../harness/program.ts";

export const KUBERNETES_PROGRAMS = ["etcd", "kube-apiserver", "kube-controller-manager", "openssl"];
export const WAIT_MS = 300_000;
const HOST = "127.0.0.1";
const CONTROLLERS = [
  "clusterrole-aggregation",
  "deployment",
  "disruption",
  "garbagecollector",
  "job",
  "replicaset",
  "serviceaccount",
  "statefulset",
];

export class ControlPlane implements AsyncDisposable {
  readonly host = HOST;
  port = 0;
  folder = "";
  certificate = "";
  readonly #tokens = { root: randomUUID(), user: randomUUID() };
  readonly #stack = new AsyncDisposableStack();
  readonly #programs: Program[] = [];
  #agent = new Agent();

  /** Of a user who has only the rights that `addNamespace` grants. */
  get kubeconfig(): string {
    return join(this.folder, "user.kubeconfig");
  }

  async start(): Promise<void> {
    this.folder = this.#stack.use(await temporaryFolder("kubernetes")).path;
    this.port = await freePort();
    const file = (name: string): string => join(this.folder, name);
    const [etcd, peer] = [
      `http://${HOST}:${await freePort()}`,
      `http://${HOST}:${await freePort()}`,
    ];
    this.#run(
      "etcd",
      `--data-dir=${file("etcd")}`,
      `--listen-client-urls=${etcd}`,
      `--advertise-client-urls=${etcd}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=default=${peer}`,
      "--unsafe-no-fsync",
    );
    await shell(
      this.folder,
      "openssl",
      ..."req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -days 2".split(" "),
      ...["-subj", "/CN=kubernetes", "-addext", `subjectAltName=IP:${HOST}`],
    );
    this.certificate = await readFile(file("cert.pem"), "utf8");
    this.#agent = new Agent({ connect: { ca: this.certificate }, bodyTimeout: 0 });
    const { root, user } = this.#tokens;
    await writeFile(file("tokens.csv"), `${root},root,1,system:masters\n${user},user,2\n`);
    for (const [name, token] of Object.entries(this.#tokens)) {
      const cluster = { server: this.#url, "certificate-authority": file("cert.pem") };
      const config = {
        apiVersion: "v1",
        kind: "Config",
        clusters: [{ name, cluster }],
        users: [{ name, user: { token } }],
        contexts: [{ name, context: { cluster: name, user: name } }],
        "current-context": name,
      };
      await writeFile(file(`${name}.kubeconfig`), JSON.stringify(config), { mode: 0o600 });
    }
    this.#run(
      "kube-apiserver",
      `--etcd-servers=${etcd}`,
      `--bind-address=${HOST}`,
      `--advertise-address=${HOST}`,
      `--secure-port=${this.port}`,
      `--tls-cert-file=${file("cert.pem")}`,
      `--tls-private-key-file=${file("key.pem")}`,
      `--token-auth-file=${file("tokens.csv")}`,
      "--authorization-mode=RBAC",
      `--service-account-issuer=${this.#url}`,
      `--service-account-key-file=${file("cert.pem")}`,
      `--service-account-signing-key-file=${file("key.pem")}`,
      "--service-cluster-ip-range=10.96.0.0/16",
      "--endpoint-reconciler-type=none",
    );
    await this.#until("the API server", async () => (await this.call("GET", "/readyz")) === "ok");
    this.#run(
      "kube-controller-manager",
      `--kubeconfig=${file("root.kubeconfig")}`,
      `--controllers=${CONTROLLERS.join()}`,
      "--leader-elect=false",
      "--secure-port=0",
      "--kube-api-qps=200",
    );
    await this.#until("the role admin to be aggregated", async () => {
      const role = await this.call("GET", "/apis/rbac.authorization.k8s.io/v1/clusterroles/admin");
      return JSON.stringify(role).includes("pods/eviction");
    });
  }

  /** It admits only pods of the level `restricted`, and the user is its `admin`. */
  async addNamespace(name: string): Promise<void> {
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    await this.call("POST", "/api/v1/namespaces", { metadata: { name, labels } });
    const apiGroup = "rbac.authorization.k8s.io";
    await this.call("POST", `/apis/${apiGroup}/v1/namespaces/${name}/rolebindings`, {
      metadata: { name: "user" },
      roleRef: { apiGroup, kind: "ClusterRole", name: "admin" },
      subjects: [{ apiGroup, kind: "User", name: "user" }],
    });
    await this.#until("the user's rights", async () => {
      const { status } = await this.call<{ status: { allowed: boolean } }>(
        "POST",
        "/apis/authorization.k8s.io/v1/subjectaccessreviews",
        {
          spec: {
            user: "user",
            resourceAttributes: { namespace: name, verb: "create", resource: "secrets" },
          },
        },
      );
      return status.allowed;
    });
  }

  /** As the cluster's administrator. A refusal is an error with the `status`. */
  async call<T = unknown>(method: string, path: string, body?: object): Promise<T> {
    const response = await this.#request(method, path, body);
    const text = await response.body.text();
    const status = response.statusCode;
    if (status >= 300) throw Object.assign(new Error(`${method} ${path}: ${text}`), { status });
    return (text.startsWith("{") ? JSON.parse(text) : text) as T;
  }

  /** Every change, in order, until `signal`. */
  async *watch<T>(path: string, signal: AbortSignal): AsyncGenerator<{ type: string; object: T }> {
    const { body } = await this.#request("GET", `${path}?watch=true&resourceVersion=0`);
    for await (const line of createInterface({ input: body, signal })) {
      yield JSON.parse(line) as { type: string; object: T };
    }
    body.on("error", () => {}).destroy();
    assert.ok(signal.aborted, `the watch of ${path} ended`);
  }

  get #url(): string {
    return `https://${HOST}:${this.port}`;
  }

  #request(method: string, path: string, body?: object): Promise<Dispatcher.ResponseData> {
    return request(this.#url + path, {
      method,
      dispatcher: this.#agent,
      headers: {
        authorization: `Bearer ${this.#tokens.root}`,
        "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
      },
      body: body === undefined ? null : JSON.stringify(body),
    });
  }

  #run(command: string, ...words: readonly string[]): void {
    const program = new Program({ name: command, command, arguments: words });
    this.#programs.push(program);
    this.#stack.defer(async () => {
      await program.stop("SIGKILL");
    });
  }

  async #until(what: string, probe: () => Promise<boolean>): Promise<void> {
    const ended = (): Program | undefined => this.#programs.find(({ exit }) => exit !== undefined);
    await pollUntil(what, WAIT_MS, async () => ended() ?? ((await probe()) || undefined), 200);
    assert.ok(ended() === undefined, ended()?.output);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#agent.destroy();
    await this.#stack.disposeAsync();
  }
}

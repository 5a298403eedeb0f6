/**
 * Stands in for machines with the Debian package: each is a folder and a process on loopback with the packaged configuration.
 * The manual's `sudo systemctl` starts and stops that process, and a shared folder is the bucket.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { parse, stringify } from "yaml";
import { PATIENT_WRITES } from "./cluster.ts";
import { ClusterNode, type NodePlace } from "./cluster-node.ts";
import { temporaryFolder } from "./folder.ts";
import { freePort } from "./free-port.ts";
import { ROOT } from "./installed.ts";
import { blocksOf, runBlock } from "./manual.ts";
import { Muninn } from "./muninn.ts";

type Settings = Record<string, Record<string, unknown>>;

const FLAGS = [
  "-ingester.ring.heartbeat-period=1s",
  "-ingester.ring.heartbeat-timeout=10s",
  "-ingester.ring.observe-period=500ms",
  PATIENT_WRITES,
];

export class Machine {
  readonly name: string;
  readonly place: NodePlace;
  readonly dataDirectory: string;
  /** Merged into the packaged configuration at the next start. */
  settings: Settings = {};
  readonly #machines: Machines;
  #muninn: Muninn | undefined;

  constructor(machines: Machines, name: string, place: NodePlace) {
    this.#machines = machines;
    this.name = name;
    this.place = place;
    this.dataDirectory = join(machines.path, name);
  }

  get muninn(): Muninn {
    return this.#muninn ?? assert.fail(`${this.name} was not started`);
  }

  /** Runs a block of the manual in this machine's shell. */
  async run(block: string | undefined): Promise<string> {
    assert.ok(block !== undefined, "the page has fewer code blocks than the test runs");
    const { controlUrl, path } = this.#machines;
    const url = `http://${this.place.host}:${this.place.httpPort}`;
    const sudo = `sudo() { if [ $1 = systemctl ]; then curl -fsS -d "$*" ${controlUrl}/${this.name}; else "$@"; fi; }`;
    return await runBlock(`${sudo}\n${block}`, {
      replace: {
        "http://localhost:8080": url,
        "/var/lib/muninn": this.dataDirectory,
        "--to=/etc/muninn/muninn.yaml": `--to=${join(path, "our-metrics")}`,
        "sudo -E": "sudo",
        "sleep 2": "sleep 0.2",
      },
      directory: path,
      environment: { MUNINN_URL: url, MUNINN_TOKEN: await this.#machines.token("ops") },
    });
  }

  async systemctl(words: string): Promise<void> {
    assert.match(words, /^(start|restart|stop|disable --now) muninn$/);
    if (words === "start muninn" && this.#muninn !== undefined) return;
    if (this.#muninn !== undefined) {
      assert.equal((await this.#muninn.stop()).code, 0, this.#muninn.program.output);
      await this.#muninn[Symbol.asyncDispose]();
      this.#muninn = undefined;
    }
    if (words.endsWith("start muninn")) await this.#launch();
  }

  async kill(): Promise<void> {
    await this.#muninn?.[Symbol.asyncDispose]();
    this.#muninn = undefined;
  }

  async #launch(): Promise<void> {
    const { host, httpPort, rpcPort, gossipPort } = this.place;
    const packaged = await readFile(join(ROOT, "deploy/systemd/muninn.yaml"), "utf8");
    const file = `${this.dataDirectory}.yaml`;
    await writeFile(file, stringify({ ...parse(packaged), ...this.settings }));
    const asMember = [
      `-memberlist.nodename=${this.name}`,
      `-memberlist.bind-addr=${host}`,
      `-memberlist.bind-port=${gossipPort}`,
      `-server.rpc-listen-address=${host}`,
      `-server.rpc-listen-port=${rpcPort}`,
    ];
    const bucket = this.settings["blocks_storage"]?.["s3"] as { bucket_name: string } | undefined;
    const sharedBucket = [
      "-blocks-storage.backend=filesystem",
      `-blocks-storage.filesystem.dir=${join(this.#machines.path, bucket?.bucket_name ?? "")}`,
    ];
    this.#muninn = await Muninn.launch({
      dataDirectory: this.dataDirectory,
      port: httpPort,
      token: "auth" in this.settings ? await this.#machines.token("test") : undefined,
      flags: [
        `-config.file=${file}`,
        `-runtime-config.file=${join(ROOT, "deploy/systemd/runtime.yaml")}`,
        `-ingester.ring.instance-id=${this.name}`,
        ...FLAGS,
        ...("memberlist" in this.settings ? asMember : []),
        ...(bucket === undefined ? [] : sharedBucket),
      ],
    });
  }
}

export class Machines {
  readonly path: string;
  readonly controlUrl: string;
  readonly #all = new Map<string, Machine>();

  private constructor(path: string, controlUrl: string) {
    this.path = path;
    this.controlUrl = controlUrl;
  }

  static async create(stack: AsyncDisposableStack): Promise<Machines> {
    const folder = stack.use(await temporaryFolder("machines"));
    const port = await freePort();
    const [generate] = blocksOf("start/cluster.md", "Three machines");
    const own =
      "muninn tool credential --file=credentials.yaml --name=test --tenants='*' --scopes=admin,read,write > test.token";
    await runBlock(`${generate}${own}`, { directory: folder.path });
    const machines = new Machines(folder.path, `http://127.0.0.1:${port}`);
    stack.defer(async () => {
      for (const machine of machines.#all.values()) await machine.kill();
    });
    const control = stack.use(
      createServer((request, response) => {
        const machine = machines.#all.get(request.url?.slice(1) ?? "");
        text(request)
          .then((words) => machine?.systemctl(words.replace("systemctl ", "")))
          .catch((error: unknown) => {
            console.error(error);
            response.statusCode = 500;
          })
          .finally(() => response.end());
      }),
    );
    await once(control.listen(port, "127.0.0.1"), "listening");
    return machines;
  }

  async token(name: string): Promise<string> {
    return (await readFile(join(this.path, `${name}.token`), "utf8")).trim();
  }

  /** The package starts a single process, before the operator can configure it. */
  async install(name: string): Promise<Machine> {
    const machine = new Machine(this, name, await ClusterNode.freePlace());
    await mkdir(machine.dataDirectory);
    this.#all.set(name, machine);
    await machine.systemctl("restart muninn");
    await machine.muninn.ready();
    return machine;
  }

  /** The settings of a YAML block, in which 10.0.0.N is the machine muninn-N. */
  settingsOf(block: string | undefined): Settings {
    const here = (block ?? assert.fail("no YAML block"))
      .replaceAll("/etc/muninn", this.path)
      .replace(/endpoint: \S+/, "endpoint: 127.0.0.1")
      .replaceAll(/10\.0\.0\.(\d)/g, (address, number: string) => {
        const { place } = this.#all.get(`muninn-${number}`) ?? assert.fail(address);
        return `"${place.host}:${place.gossipPort}"`;
      });
    return parse(here) as Settings;
  }
}

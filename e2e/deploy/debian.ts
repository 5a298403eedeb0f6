/** The Debian package under a real systemd, in namespaces that leave the machine unchanged. */
import assert from "node:assert/strict";
import { copyFile, cp, mkdir, readFile, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { temporaryFolder } from "../harness/folder.ts";
import { ROOT, shell } from "../harness/installed.ts";
import { blocksOf } from "../harness/manual.ts";
import { pollUntil } from "../harness/poll.ts";
import { Program } from "../harness/program.ts";
import { encodeBody, WRITE_HEADERS } from "../harness/remote-write.ts";

const WAIT_MS = 120_000;
const FILES = "/run/host-files";
const BUILT = "/clone/build/release/muninn_1.deb";
const AS_OPERATOR = "curl -sS --fail-with-body --noproxy '*'";
const CURL = `${AS_OPERATOR} -H 'X-Scope-OrgID: team-a'`;
const URL = "http://127.0.0.1:8080";

/** Runs a shell script on the booted system, and returns what it printed. */
type Run = (script: string) => Promise<string>;

export async function checkDebianPackage(deb: string): Promise<void> {
  await using folder = await temporaryFolder("debian");
  await copyFile(deb, join(folder.path, "muninn.deb"));
  await cp(join(ROOT, "test/testkit/tls"), join(folder.path, "tls"), { recursive: true });
  const samples = [{ timestampMs: Date.now(), value: 42 }];
  await writeFile(
    join(folder.path, "push"),
    encodeBody([{ labels: { __name__: "kept" }, samples }]),
  );
  await using stack = new AsyncDisposableStack();
  const run = await boot(folder.path, stack);
  try {
    await checkLife(run);
  } catch (cause) {
    throw new Error(await run("journalctl --no-pager --lines=60"), { cause });
  }
}

async function checkLife(run: Run): Promise<void> {
  const property = (name: string): Promise<string> =>
    run(`systemctl show muninn --value -p ${name}`);
  const ready = (): Promise<string> =>
    pollUntil("/ready", WAIT_MS, () => run(`${CURL} ${URL}/ready`), 250);
  const assertKept = async (): Promise<void> => {
    await ready();
    assert.match(await run(`${CURL} -g '${URL}/prometheus/api/v1/query?query=kept[1h]'`), /"42"/);
    assert.match(await run(`${AS_OPERATOR} ${URL}/status`), /Data is kept <b>for 730d<\/b>/);
  };

  const follow = (block: string | undefined): Promise<string> =>
    run(`export no_proxy='*' && cd /clone\n${block ?? assert.fail("the page lacks a block")}`);
  const [, install, restart] = blocksOf("start/install.md", "Run it under systemd");
  const [upgrade, verify] = blocksOf("operate/upgrade.md", "Upgrade");
  const [rollBack] = blocksOf("operate/upgrade.md", "Roll back");

  await run(`mkdir -p /clone/build/release && cp ${FILES}/muninn.deb ${BUILT}`);
  assert.match(await follow(install), /ready$/);
  assert.equal(await run("systemd-analyze verify --man=no muninn.service 2>&1"), "");
  // Fails above an exposure of 2.0 in 10.
  await run("systemd-analyze security --threshold=20 muninn.service");
  assert.equal(await run("systemctl is-enabled muninn"), "enabled");
  await ready();
  const pid = await property("MainPID");
  assert.equal(await run(`stat -c %U /proc/${pid}`), "muninn");
  assert.match(await run(`cat /proc/${pid}/status`), /^Seccomp:\s+2$/m);
  const headers = Object.entries(WRITE_HEADERS).map(([name, value]) => `-H '${name}: ${value}'`);
  await run(`${CURL} ${headers.join(" ")} --data-binary @${FILES}/push ${URL}/api/v1/push`);
  await run(`${AS_OPERATOR} -X POST '${URL}/ingester/flush?wait=true'`);
  assert.match(await run("ls /var/lib/muninn/blocks/team-a/*/"), /meta\.json/);

  await run("systemctl reload muninn");
  await pollUntil("the reload", WAIT_MS, () => run("journalctl -u muninn | grep reloading"), 250);
  assert.equal(await property("MainPID"), pid);

  // Unlike a reload, this is quick enough to come before the process can handle it.
  await run("systemctl restart muninn && systemctl kill --signal=HUP muninn");
  const restartedPid = await pollUntil("/ready", 30_000, async () => {
    await run(`${CURL} ${URL}/ready`);
    return await property("MainPID");
  });

  await run(`sed -i 's/retention_period: 0/retention_period: 2y/' /etc/muninn/muninn.yaml
    dpkg-deb --raw-extract ${FILES}/muninn.deb /next
    sed -i 's/^Version: .*/&+1/' /next/DEBIAN/control
    echo next >> /next/usr/bin/muninn
    dpkg-deb -Znone --build /next ${BUILT}
    rm -r /next`);
  const running = async (): Promise<string> =>
    run(`md5sum < /proc/${await property("MainPID")}/exe`);
  const previous = await running();
  await follow(upgrade);
  assert.notEqual(await property("MainPID"), restartedPid);
  assert.notEqual(await running(), previous);
  await assertKept();
  assert.match(await follow(verify), /"revision":"\w+"/);

  await follow(rollBack);
  assert.equal(await running(), previous);
  await assertKept();

  await run("dpkg --remove muninn && test ! -e /usr/bin/muninn");
  assert.equal(await property("ActiveState"), "inactive");
  await run(`dpkg -i ${BUILT}`);
  await assertKept();

  await run(`cp ${FILES}/tls/server*.pem /etc/muninn/ && chmod a+r /etc/muninn/*.pem
    cat ${FILES}/tls/ca.pem >> /etc/ssl/certs/ca-certificates.crt
    echo 'ARGS="-server.http-tls-cert-path=/etc/muninn/server.pem -server.http-tls-key-path=/etc/muninn/server.key.pem"' >> /etc/default/muninn`);
  assert.match(await follow(restart), /Started muninn\.service/);
  const status = "env -i /usr/bin/muninn tool ring status --url=https://127.0.0.1:8080";
  await pollUntil("the binary to trust the system's CA", WAIT_MS, () => run(status), 250);
  await run("rm /etc/muninn/*.pem");

  await run("dpkg --purge muninn && test ! -e /etc/muninn");
  assert.match(await run("ls /var/lib/muninn/blocks/team-a/*/"), /meta\.json/);
  const log = await run("journalctl -u muninn --output=cat");
  assert.equal(log.match(/msg=stopped clean=true/g)?.length, 6);
  assert.doesNotMatch(log, /level=(warn|error)/);

  // As an installation of 0.4.0 whose operator has removed the address.
  await run(`dpkg -i ${BUILT}`);
  await ready();
  await run(`sed -i /http_listen_address/d /etc/muninn/muninn.yaml
    rm /var/lib/muninn/wal/~loopback-default`);
  assert.match(await run(`dpkg -i ${BUILT} 2>&1`), /does not start.*http_listen_address: '::'/s);
}

async function boot(folder: string, stack: AsyncDisposableStack): Promise<Run> {
  const [hierarchy] = (await shell(folder, "findmnt", "-nt", "cgroup2", "-o", "TARGET")).split(
    "\n",
  );
  const own = /^0::(.*)$/m.exec(await readFile("/proc/self/cgroup", "utf8"))?.[1];
  assert.ok(hierarchy && own, "systemd needs a cgroup2 hierarchy");
  const cgroup = join(hierarchy, own, basename(folder));
  await mkdir(cgroup);
  stack.defer(async () => {
    const remove = (): Promise<string> =>
      shell(folder, "find", cgroup, "-depth", "-type", "d", "-delete");
    await pollUntil("the processes to end", WAIT_MS, remove);
  });
  const namespaces = ["--mount", "--pid", "--net", "--ipc", "--uts"];
  const script = join(import.meta.dirname, "boot-systemd.sh");
  const system = new Program({
    name: "systemd",
    command: "unshare",
    arguments: [...namespaces, "--kill-child", script, folder, cgroup],
  });
  stack.defer(async () => {
    await system.stop("SIGKILL");
  });
  const init = await pollUntil("systemd to start", WAIT_MS, async () => {
    if (system.exit !== undefined) return "";
    const pid = (await shell(folder, "pgrep", "-x", "-P", String(system.pid), "systemd")).trim();
    return pid;
  });
  assert.notEqual(init, "", system.output);
  const run: Run = async (commands) =>
    (await shell(folder, "nsenter", "--all", `--target=${init}`, "sh", "-ec", commands)).trim();
  await pollUntil("systemd to boot", WAIT_MS, () => run("systemctl is-active basic.target"));
  return run;
}

/** `muninn tool ring` against members with real rings, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CommandError } from "../../../src/cli/command.ts";
import { tool } from "../../../src/cli/tool/tool.ts";
import type { Instance } from "../../../src/ring/instance.ts";
import { grow, NOW_MS } from "../../ring/fixture.ts";
import { MemoryFileSystem } from "../../testkit/memory-file-system.ts";
import { type ClusterSettings, SimulatedMembers } from "./simulated-members.ts";

const HOUR = 3_600_000;

interface Ran {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** Runs the words, letting virtual time pass until they are done. */
async function run(
  members: SimulatedMembers,
  words: string,
  env: Readonly<Record<string, string>> = { MUNINN_URL: "http://a" },
): Promise<Ran> {
  const out: string[] = [];
  const err: string[] = [];
  const { clock } = members;
  let isDone = false;
  const code = tool(words.split(" "), {
    clock,
    http: members,
    fileSystem: new MemoryFileSystem(),
    env,
    out: (line) => out.push(line),
    err: (line) => err.push(line),
  }).finally(() => {
    isDone = true;
  });
  code.catch(() => undefined);
  for (let i = 0; i < 1000 && !isDone; i++) await clock.advance(100);
  return { code: await code, out: out.join("\n"), err: err.join("\n") };
}

/** Five ingesters; the named ones have been silent for an hour. */
function cluster(silent: readonly string[], settings: Partial<ClusterSettings> = {}) {
  const instances = grow({ count: 5 }).map((one) =>
    silent.includes(one.id) ? { ...one, heartbeatMs: NOW_MS - HOUR } : one,
  );
  const others = { distributor: instances, ruler: instances, sidecar: instances };
  return new SimulatedMembers({ instances, others, ...settings });
}

test("list has a row for each instance [slow]", async () => {
  const { code, out } = await run(cluster(["i-003"]), "ring list");
  assert.equal(code, 0);
  const lines = out.split("\n");
  assert.equal(lines.length, 6);
  assert.match(lines[0] ?? "", /^INSTANCE +STATE +ZONE +ADDRESS +HEARTBEAT +TOKENS +OWNED +HELD$/);
  assert.match(
    lines[1] ?? "",
    /^i-000 +ACTIVE +i-000\.example:9095 +\ds ago +512 +\d+(\.\d+)?% +\d+(\.\d+)?%$/,
  );
  assert.match(lines[4] ?? "", /^i-003 +UNHEALTHY +i-003\.example:9095 +60m ago/);
});

test("list --json is for programs", async () => {
  const { out } = await run(cluster(["i-003"]), "ring list --json");
  const rows = JSON.parse(out) as { id: string; alive: boolean; token_count: number }[];
  assert.deepEqual(
    rows.map(({ id, alive }) => [id, alive]),
    [
      ["i-000", true],
      ["i-001", true],
      ["i-002", true],
      ["i-003", false],
      ["i-004", true],
    ],
  );
  assert.equal(rows[0]?.token_count, 512);
});

test("status says states and quorum", async () => {
  const well = await run(cluster([]), "ring status");
  assert.match(well.out, /instances: 5 \(5 ACTIVE\)/);
  assert.match(well.out, /writes: all keys can be written to enough instances/);
  const ill = await run(cluster(["i-001", "i-003"]), "ring status");
  assert.match(ill.out, /3 ACTIVE, 2 UNHEALTHY/);
  assert.match(ill.out, /unhealthy: i-001, i-003/);
  assert.match(
    ill.out,
    /reads: [\d.]+% of the keys \(\d+ ranges\) are below quorum; missing: i-00[13], i-00[13]/,
  );
});

test("evict takes a dead instance out and waits until all members know [slow]", async () => {
  const members = cluster(["i-003"], { hosts: ["a", "b"], gossipMs: 3000 });
  const words =
    "ring evict --url=http://a --url=http://b --ring-name=ingester --instance-id=i-003 --address=i-003.example:9095";
  const { code, out } = await run(members, words);
  assert.equal(code, 0, out);
  assert.match(out, /^i-003: UNHEALTHY at i-003\.example:9095, last heartbeat 60m ago, 512 tokens/);
  assert.match(out, /without it, writes: all keys/);
  assert.match(out, /i-003 is out of the ring, as seen by http:\/\/a, http:\/\/b/);
  assert.ok(!members.knows("a", "i-003") && !members.knows("b", "i-003"));
  assert.ok(members.clock.nowMs() - NOW_MS >= 3000, "it waited for b");
});

test("evict clears every ring of the dead process, but no sidecar and no live namesake", async () => {
  const [live = assert.fail(), other = assert.fail()] = grow({ count: 2 });
  const dead = { ...live, id: "i-003", address: "i-003.example:9095", heartbeatMs: NOW_MS - HOUR };
  const members = cluster(["i-003"], {
    others: {
      distributor: [dead, other],
      compactor: [{ ...dead, id: "its-compactor" }],
      querier: [{ ...live, id: "i-003" }],
      sidecar: [dead],
    },
  });
  const { code, out } = await run(members, "ring evict --instance-id=i-003");
  assert.equal(code, 0, out);
  assert.match(out, /also in the compactor ring: its-compactor/);
  const rings = ["ingester", "distributor", "querier", "sidecar"];
  assert.deepEqual(
    rings.filter((name) => members.knows("a", "i-003", name)),
    ["querier", "sidecar"],
  );
  assert.ok(!members.knows("a", "its-compactor", "compactor"));
  assert.ok(members.knows("a", other.id, "distributor"));
});

test("evict clears the other rings after the ingester has gone, and only a named ring [slow]", async () => {
  const members = cluster(["i-003"]);
  await run(members, "ring evict --instance-id=i-003 --ring-name=ingester");
  assert.ok(members.knows("a", "i-003", "ruler"));
  assert.equal((await run(members, "ring evict --instance-id=i-003")).code, 0);
  assert.ok(!members.knows("a", "i-003", "ruler") && !members.knows("a", "i-003", "distributor"));
});

test("wait outlasts a restart, a replay and repair, with its token", async () => {
  const members = cluster([]);
  const { clock } = members;
  members.down.add("a");
  members.notReady = "replaying WAL";
  clock.after(11_000, () => members.down.clear());
  clock.after(22_000, () => {
    members.notReady = undefined;
    members.restart = { verdict: "wait", reasons: ["i-000 is catching up (40%)"] };
  });
  clock.after(33_000, () => (members.restart = { verdict: "safe", reasons: [] }));
  const { code, err } = await run(members, "ring wait", {
    MUNINN_URL: "http://a",
    MUNINN_TOKEN: "t",
  });
  assert.equal(code, 0);
  assert.match(err, /ECONNREFUSED.*is not ready: replaying WAL\n.*catching up \(40%\)/s);
  assert.ok(clock.nowMs() - NOW_MS >= 33_000);
  assert.ok(members.requests.every(({ headers }) => headers?.["authorization"] === "Bearer t"));
});

test("wait ends at its deadline, when waiting cannot help, and at once on a 401", async () => {
  const members = cluster([]);
  members.restart = { verdict: "wait", reasons: ["i-003 is down"] };
  const late = await run(members, "ring wait --timeout=20s");
  assert.deepEqual(
    [late.code, late.out],
    [1, 'gave up after 20s (--timeout):\n  http://a says "wait": i-003 is down'],
  );
  members.restart = { verdict: "never", reasons: ["this is a single process"] };
  const never = await run(members, "ring wait --json");
  assert.deepEqual([never.code, JSON.parse(never.out).outcome], [1, "not-safe"]);
  assert.equal((await run(members, "ring wait --ready")).code, 0);
  members.request = async ({ url }) => ({ status: url.endsWith("/ready") ? 200 : 401, body: "no" });
  await assert.rejects(run(members, "ring wait"), /401 no .*--token-file or MUNINN_TOKEN/);
});

test("evict says which members do not know after the timeout [slow]", async () => {
  const members = cluster(["i-003"], { hosts: ["a", "b", "c"], gossipMs: HOUR });
  members.down.add("c");
  const words =
    "ring evict --url=http://a --url=http://b --url=http://c --instance-id=i-003 --timeout=5s";
  const { code, out } = await run(members, words);
  assert.equal(code, 1);
  assert.match(out, /forgotten, but not everywhere after 5s:/);
  assert.match(out, /http:\/\/b: still shows it \(UNHEALTHY/);
  assert.match(out, /http:\/\/c: .*ECONNREFUSED/);
});

test("evict refuses a live instance unless forced, and says that it comes back", async () => {
  const members = cluster([]);
  const refused = await run(members, "ring evict --instance-id=i-002");
  assert.equal(refused.code, 1);
  assert.match(refused.out, /refused: i-002 is alive \(ACTIVE, last heartbeat \ds ago\)/);
  assert.ok(members.knows("a", "i-002"));
  assert.ok(
    members.requests.every(({ method }) => method === "GET"),
    "nothing was asked for",
  );
  const forced = await run(members, "ring evict --instance-id=i-002 --force");
  assert.equal(forced.code, 0, forced.out);
  assert.match(forced.out, /forced: i-002 is alive/);
  assert.match(forced.out, /registers again with its next heartbeat unless it is stopped/);
  assert.ok(!members.knows("a", "i-002"));
});

test("evict refuses where quorum would suffer", async () => {
  const members = cluster(["i-001", "i-003"]);
  const refused = await run(members, "ring evict --instance-id=i-003");
  assert.equal(refused.code, 1);
  assert.match(
    refused.out,
    /refused: samples of [\d.]+% of the keys .* may be on no instance that is reachable; also missing: i-001/,
  );
  assert.ok(members.knows("a", "i-003"));
  assert.equal((await run(members, "ring evict --instance-id=i-003 --force")).code, 0);
  assert.ok(!members.knows("a", "i-003"));
});

test("evict --dry-run changes nothing, and ends as it would have ended", async () => {
  const members = cluster(["i-003"]);
  const { code, out } = await run(members, "ring evict --instance-id=i-003 --dry-run");
  assert.equal(code, 0);
  assert.match(out, /dry run: i-003 would be removed from/);
  assert.equal((await run(members, "ring evict --instance-id=i-002 --dry-run")).code, 1);
  assert.ok(members.knows("a", "i-003") && members.knows("a", "i-002"));
  assert.ok(members.requests.every(({ method }) => method === "GET"));
});

test("evict --json has its outcome on standard output and its words on the other", async () => {
  const { out, err } = await run(cluster(["i-003"]), "ring evict --instance-id=i-003 --json");
  assert.deepEqual(JSON.parse(out), { instance: "i-003", outcome: "evicted", objections: [] });
  assert.match(err, /is out of the ring/);
});

test("an address that is not the instance's stops it, force or not", async () => {
  const members = cluster(["i-003"]);
  await assert.rejects(
    run(members, "ring evict --instance-id=i-003 --address=kvstore.telemetry:8500 --force"),
    /i-003 is at i-003\.example:9095, and not at kvstore\.telemetry:8500: nothing was changed/,
  );
  assert.ok(members.knows("a", "i-003"));
});

test("an unknown instance: the nearest, and those that there are", async () => {
  await assert.rejects(
    run(cluster([]), "ring evict --instance-id=i-0003"),
    /no instance i-0003 in the ring that http:\/\/a sees; did you mean i-00\d\? \(it has i-000, i-001, i-002, i-003, i-004\)/,
  );
  await assert.rejects(run(cluster([]), "ring evict"), /evict needs --instance-id=ID/);
});

test("a distributor is taken out whatever happens to quorum: it holds nothing", async () => {
  const members = cluster(["i-001", "i-003"]);
  const { code } = await run(members, "ring evict --ring-name=distributor --instance-id=i-003");
  assert.equal(code, 0);
  assert.ok(members.requests.every(({ url }) => url.startsWith("http://a/distributor/ring")));
});

test("verify is content with a ring that is well", async () => {
  const { code, out } = await run(cluster([]), "ring verify");
  assert.equal(code, 0, out);
  assert.equal(out, "ok: 5 instances in the ingester ring");
});

test("verify notes different software versions, but not different replica state", async () => {
  const verify = async (versionOf: (at: number) => string): Promise<string> => {
    const instances = grow({ count: 3 }).map((one, at) => ({
      ...one,
      metadata: { muninn: versionOf(at), disk_ms: String(NOW_MS - at) },
    }));
    return (await run(new SimulatedMembers({ instances }), "ring verify")).out;
  };
  assert.equal(await verify(() => "1"), "ok: 3 instances in the ingester ring");
  assert.match(await verify(String), /versions of muninn differ/);
});

test("verify tells releases and revisions apart", async () => {
  const builds = [
    { muninn: "0.1.0" },
    { muninn: "0.2.0" },
    { muninn: "0.3.0", build_revision: "0123abcd" },
  ];
  const instances = grow({ count: 3 }).map((one, at) => ({ ...one, metadata: builds[at] as {} }));
  const { out } = await run(new SimulatedMembers({ instances }), "ring verify");
  assert.match(out, /versions of muninn differ: 0\.1\.0, 0\.2\.0, 0\.3\.0 \(0123abcd\)/);
});

test("verify names what is below quorum and who is silent", async () => {
  const { code, out } = await run(cluster(["i-001", "i-003"]), "ring verify");
  assert.equal(code, 1);
  assert.match(out, /problem \(unhealthy\): i-001 is unhealthy: no heartbeat for 60m/);
  assert.match(out, /problem \(quorum\): reads: /);
});

test("verify finds wrong clocks, tokens claimed twice, and uneven shares", async () => {
  const [first, ...others] = grow({ count: 3 }) as [Instance, ...Instance[]];
  const greedy: Instance = {
    ...first,
    // A quarter of the tokens of each other one, too.
    tokens: Uint32Array.from(
      new Set([...first.tokens, ...others.flatMap(({ tokens }) => [...tokens.subarray(0, 128)])]),
    ).sort(),
    registeredAtMs: NOW_MS - HOUR,
    heartbeatMs: NOW_MS + 90_000,
  };
  const members = new SimulatedMembers({ instances: [greedy, ...others] });
  const { code, out } = await run(members, "ring verify");
  assert.equal(code, 1);
  assert.match(out, /problem \(clock\): i-000 has a clock that is 90s ahead/);
  assert.match(out, /problem \(token-conflict\): i-000 and i-001 both claim 128 tokens/);
  assert.match(out, /problem \(ownership\): ownership is uneven: i-000 has /);
});

test("verify reports what only a later member sees", async () => {
  const [one = assert.fail(), ...rest] = grow({ count: 5 });
  const instances = [{ ...one, heartbeatMs: NOW_MS - 40_000 }, ...rest];
  const members = new SimulatedMembers({ instances, hosts: ["a", "b"] });
  members.tell("a", [one]);
  const { code, out } = await run(members, "ring verify --url=http://a --url=http://b");
  assert.equal(code, 1, out);
  assert.match(out, /late-heartbeat.*as http:\/\/b sees it/);
});

test("evict and its dry run refuse a process that is alive in another ring", async () => {
  const members = cluster(["i-003"], { others: { distributor: grow({ count: 5 }) } });
  for (const flag of [" --dry-run", ""]) {
    const { code, out } = await run(members, `ring evict --instance-id=i-003${flag}`);
    assert.equal(code, 1, out);
    assert.match(out, /still alive in the distributor ring/);
  }
  assert.ok(members.knows("a", "i-003"));
});

test("verify compares what members see", async () => {
  const members = cluster([], { hosts: ["a", "b"] });
  const words = "ring verify --url=http://a --url=http://b";
  assert.equal((await run(members, words)).code, 0);
  const [one] = grow({ count: 1 });
  assert.ok(one !== undefined);
  members.tell("b", [{ ...one, heartbeatMs: NOW_MS + 1000, state: "LEAVING" }]);
  const { code, out } = await run(members, `${words} --json`);
  assert.equal(code, 1);
  const { problems } = JSON.parse(out) as { problems: { kind: string; text: string }[] };
  assert.deepEqual(
    problems.map(({ kind }) => kind),
    ["disagreement"],
  );
  assert.match(problems[0]?.text ?? "", /i-000: ACTIVE at .* and LEAVING at/);
});

test("a member that does not answer: the next is asked; if none does, all reasons are told", async () => {
  const members = cluster([], { hosts: ["a", "b"] });
  members.down.add("a");
  const env = { MUNINN_URL: "http://a,http://b" };
  assert.equal((await run(members, "ring list", env)).code, 0);
  members.down.add("b");
  await assert.rejects(run(members, "ring status", env), (error) => {
    assert.ok(error instanceof CommandError);
    assert.match(
      error.message,
      /^no member responds:\n {2}http:\/\/a\/.*ECONNREFUSED a\n {2}http:\/\/b\/.*\nName /,
    );
    return true;
  });
});

test("a member that refuses the token is not said to be silent", async () => {
  for (const [verb, status] of [
    ["status", 401],
    ["verify", 403],
  ] as const) {
    const members = cluster([]);
    members.request = async () => ({ status, body: "no entry" });
    await assert.rejects(run(members, `ring ${verb}`), {
      message: new RegExp(
        `^access was refused:\\n.* ${status} no entry .*--token-file or MUNINN_TOKEN\\)$`,
      ),
    });
  }
});

test("words that make no sense say what does", async () => {
  const members = cluster([]);
  for (const [words, message] of [
    ["ring lst", /unknown verb "lst"\n\nUsage: muninn tool ring/],
    ["ring list --ring-name=ingestor", /no such ring; there are ingester, distributor/],
    ["ring list --url=localhost:8080", /write it like http:\/\/localhost:8080/],
    ["ring list --force", /Unknown option '--force'/],
    ["ring evict --instance-id=a --timeout=soon", /--timeout: "soon" is not a duration/],
    ["rings", /unknown tool "rings"/],
  ] as const) {
    await assert.rejects(run(members, words), (error) => {
      assert.ok(error instanceof CommandError, String(error));
      assert.match(error.message, message);
      return true;
    });
  }
  assert.match((await run(members, "ring evict --help")).out, /--instance-id=ID/);
});

test("a hostile server cannot write to the terminal", async () => {
  const [one] = grow({ count: 1 });
  assert.ok(one !== undefined);
  const hostile = { ...one, id: "\u001b]0;gotcha\u0007", zone: "\u001b[2J" };
  const members = new SimulatedMembers({ instances: [hostile] });
  for (const words of ["ring list", "ring status", "ring verify"]) {
    assert.doesNotMatch((await run(members, words)).out, /[^\P{C}\n]/u, words);
  }
});

test("an instance that gossip has declared dead is down before its heartbeat times out [slow]", async () => {
  const members = cluster([]);
  members.gossip.set("i-003", "dead");
  const status = await run(members, "ring status");
  assert.match(status.out, /4 ACTIVE, 1 UNREACHABLE/);
  assert.match(status.out, /unhealthy: i-003/);
  assert.deepEqual(JSON.parse((await run(members, "ring status --json")).out).unhealthy, ["i-003"]);
  assert.match((await run(members, "ring list")).out, /i-003 +UNREACHABLE/);
  const { alive, gossip } = JSON.parse((await run(members, "ring list --json")).out)[3];
  assert.deepEqual([alive, gossip], [false, "dead"]);
  const verified = await run(members, "ring verify");
  assert.equal(verified.code, 1);
  assert.match(verified.out, /problem \(unhealthy\): i-003 is unhealthy: gossip declared it dead/);
  const evicted = await run(members, "ring evict --instance-id=i-003 --address=i-003.example:9095");
  assert.equal(evicted.code, 0, evicted.out);
  assert.doesNotMatch(evicted.out, /is alive/);
  assert.ok(!members.knows("a", "i-003"));
});

test("an instance that gossip suspects is neither ok nor evicted", async () => {
  const members = cluster([]);
  members.gossip.set("i-003", "suspect");
  const status = await run(members, "ring status");
  assert.match(status.out, /4 ACTIVE, 1 SUSPECT/);
  assert.match(status.out, /not responding to gossip probes: i-003/);
  const verified = await run(members, "ring verify");
  assert.equal(verified.code, 1);
  assert.match(verified.out, /problem \(suspect\): i-003 does not respond to gossip probes/);
  const evicted = await run(members, "ring evict --instance-id=i-003 --address=i-003.example:9095");
  assert.equal(evicted.code, 1);
  assert.match(evicted.out, /refused: i-003 does not respond to gossip probes.*Try again/);
  assert.ok(members.knows("a", "i-003"));
});

test("a sidecar that has stopped is unhealthy, as on its page", async () => {
  const instances = grow({ count: 2, tokenCount: 1 }).map((one, i) => ({
    ...one,
    serving: i === 0,
  }));
  const members = new SimulatedMembers({ instances: [], others: { sidecar: instances } });
  assert.match((await run(members, "ring status --ring-name=sidecar")).out, /unhealthy: i-001/);
  const { code, out } = await run(members, "ring verify --ring-name=sidecar");
  assert.equal(code, 1);
  assert.match(out, /problem \(unhealthy\): i-001 is unhealthy: it has stopped serving/);
});

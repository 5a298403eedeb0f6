import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { withoutRuleFolder } from "../../src/blocks/rule-folder.ts";
import { listTenants } from "../../src/blocks/tenants.ts";
import { defaultConfig } from "../../src/config/defaults.ts";
import { evaluationTimeMs, planGroup } from "../../src/ruler/plan.ts";
import { ownersOf } from "../../src/ruler/ruler-ring.ts";
import { RuleParser } from "../../src/ruler/rules/parse-thread.ts";
import { BucketRules } from "../../src/ruler/store/bucket-rules.ts";
import { decodeGroup, encodeGroup } from "../../src/ruler/store/group-message.ts";
import { LocalRules } from "../../src/ruler/store/local-rules.ts";
import { storedGroup } from "../../src/ruler/store/source.ts";
import { MemoryBucket } from "../testkit/memory-bucket.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { TestClock } from "../testkit/test-clock.ts";
import { groupOf } from "./fixture.ts";

const { signal } = new AbortController();
const fixture = (name: string): Buffer =>
  readFileSync(new URL(`testdata/${name}`, import.meta.url));
const simple = (expr: string, name = "g") => groupOf({ name, rules: [{ record: "r", expr }] });
const FULL = groupOf({
  name: "g",
  interval: "1s500ms",
  query_offset: "0s",
  limit: 7,
  labels: { team: "a" },
  source_tenants: ["u", "v"],
  align_evaluation_time_on_interval: true,
  rules: [
    { record: "r", expr: "up", labels: { empty: "" } },
    { alert: "A", expr: "r == 0", for: "5m", keep_firing_for: "1m", annotations: { text: "é" } },
  ],
});

test("a message with Mimir's field numbers is read", () => {
  const field = (id: number, ...parts: (string | Buffer)[]): Buffer => {
    const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
    return Buffer.concat([Buffer.of(8 * id + 2, body.length), body]);
  };
  const seconds = (id: number, count: number): Buffer => field(id, Buffer.of(8, count));
  const pair = (id: number, name: string): Buffer => field(id, field(1, name), field(2, "v"));
  const rule = field(
    4,
    field(1, "up"),
    field(3, "A"),
    seconds(4, 60),
    pair(5, "l"),
    pair(6, "a"),
    seconds(13, 30),
  );
  const parts = [
    field(1, "g"),
    field(2, "ns"),
    seconds(3, 15),
    rule,
    field(6, "t"),
    field(10, "u"),
  ];
  const message = Buffer.concat([
    ...parts,
    field(11),
    Buffer.of(96, 1),
    seconds(13, 5),
    pair(14, "g"),
    Buffer.of(120, 9),
  ]);
  const expected = groupOf({
    name: "g",
    interval: "15s",
    query_offset: "5s",
    limit: 9,
    labels: { g: "v" },
    source_tenants: ["u"],
    align_evaluation_time_on_interval: true,
    rules: [
      {
        alert: "A",
        expr: "up",
        for: "1m",
        keep_firing_for: "30s",
        labels: { l: "v" },
        annotations: { a: "v" },
      },
    ],
  });
  assert.deepEqual(decodeGroup(message), storedGroup("t", "ns", expected));
});

test("the stored groups are those of the fixtures", () => {
  assert.deepEqual(decodeGroup(fixture("group.pb")).group, FULL);
  assert.deepEqual(Buffer.from(encodeGroup("t", "ns", FULL)), fixture("group.pb"));
  const created = fixture("group-created.pb");
  assert.equal(decodeGroup(created).id, `${storedGroup("t", "ns", FULL).id}-1700000000000`);
  assert.deepEqual(Buffer.from(encodeGroup("t", "ns", FULL, 1_700_000_000_000)), created);
  const owned = fixture("group-owned.pb");
  assert.deepEqual(decodeGroup(owned), { ...decodeGroup(created), owner: "/ci/rules" });
  assert.deepEqual(
    Buffer.from(encodeGroup("t", "ns", FULL, 1_700_000_000_000, "/ci/rules")),
    owned,
  );
});

test("evaluation times and owners are spread, and a ruler that leaves moves only its own groups [slow]", () => {
  const groups = Array.from({ length: 600 }, (_, at) =>
    storedGroup("t", "ns", simple("up", `g${at}`)),
  );
  const times = groups.map((one) =>
    evaluationTimeMs(planGroup(one, defaultConfig().limits, 60_000), 6e9),
  );
  assert.equal(new Set(times.map((timeMs) => Math.floor(timeMs / 1000) % 60)).size, 60);
  const [three, two] = [ownersOf(["a", "b", "c"], "t", 0), ownersOf(["a", "b"], "t", 0)];
  for (const share of Map.groupBy(groups, ({ id }) => three(id)).values()) {
    assert.ok(share.length > 150 && share.length < 250);
  }
  assert.ok(groups.every(({ id }) => three(id) === "c" || three(id) === two(id)));
  assert.equal(new Set(groups.map(({ id }) => ownersOf(["a", "b", "c"], "t", 2)(id))).size, 2);
});

test("bucket: Mimir's keys; foreign objects are left alone, and a damaged one keeps its last version", async () => {
  const clock = new TestClock();
  const bucket = new MemoryBucket(clock);
  const rules = new BucketRules(bucket, clock, 300);
  const key = "rules/t/bnM_Pw==/Zw==";
  await rules.put("t", "ns??", simple("a"));
  assert.ok(await bucket.attributes(key));
  await bucket.put("rules/t/README", Buffer.from("text"));
  await bucket.put("rules/t/notes/x.txt", Buffer.from("text"));
  await rules.load("t", signal);
  // The same size and modification time.
  await rules.put("t", "ns??", simple("b"));
  await clock.advance(60_000);
  const [stored] = (await rules.load("t", signal)).groups;
  assert.equal(stored?.group.rules[0]?.expr, "b");
  bucket.before = ({ operation }) => assert.equal(operation, "list");
  assert.equal((await rules.loadAll(signal)).get("t")?.groups[0], stored);
  bucket.before = () => undefined;
  for (const bytes of [Buffer.of(10, 200), encodeGroup("other", "ns??", simple("c"))]) {
    await bucket.put(key, bytes);
    const { groups, problems } = await rules.load("t", signal);
    assert.deepEqual(groups, [stored]);
    assert.match(problems[0]?.message ?? "", /cannot read group "g" of namespace "ns\?\?"/);
  }
  assert.equal(await rules.remove("t"), 1);
  assert.equal((await Array.fromAsync(bucket.list(""))).length, 2);
});

test("an edit keeps a group's id; a new creation changes it, but not its owner or schedule", async () => {
  const clock = new TestClock();
  const bucket = new MemoryBucket(clock);
  const rules = new BucketRules(bucket, clock, 100);
  const key = "rules/t/bnM=/Zw==";
  const put = async (expr: string) => {
    await clock.advance(1_000);
    await rules.put("t", "ns", simple(expr));
    const [stored] = (await rules.load("t", signal)).groups;
    assert.equal(stored?.group.rules[0]?.expr, expr);
    return stored;
  };
  // As Mimir stores it.
  await bucket.put(key, encodeGroup("t", "ns", simple("a")));
  const adopted = await put("b");
  assert.equal(adopted.id, storedGroup("t", "ns", simple("a")).id);

  await rules.remove("t");
  const created = await put("c");
  assert.notEqual(created.id, adopted.id);
  assert.equal((await put("d")).id, created.id);
  const copied = encodeGroup("t", "other", simple("a"), 1);
  for (const damaged of [Buffer.of(10, 200), Buffer.of(), copied, Buffer.alloc(17 << 20)]) {
    await bucket.put(key, damaged);
    assert.equal((await put("e")).id, created.id, `${damaged.length} bytes`);
  }
  const ownerOf = ownersOf(Array.from("abcdefghijklmnop"), "t", 0);
  assert.equal(ownerOf(created.id), ownerOf(adopted.id));
  const phaseOf = (one: typeof created) => planGroup(one, defaultConfig().limits, 60_000).phaseMs;
  assert.equal(phaseOf(created), phaseOf(adopted));

  bucket.before = ({ operation }) => {
    if (operation === "get") throw new Error("unreadable");
  };
  await assert.rejects(put("f"), /unreadable/);
  bucket.before = () => undefined;
  assert.equal((await rules.load("t", signal)).groups[0]?.group.rules[0]?.expr, "e");
});

test("rule storage is not listed as a tenant, but a tenant of its name is", async () => {
  const bucket = new MemoryBucket();
  const ulid = "01HZZZZZZZZZZZZZZZZZZZZZZZ";
  const empty = new Uint8Array(0);
  for (const key of [`rules/${ulid}/bnM=/Zw==`, "ruler/rules/t/bnM=/Zw==", `t/${ulid}/meta.json`]) {
    await bucket.put(key, empty);
  }
  assert.deepEqual(await listTenants(withoutRuleFolder(bucket, "ruler")), ["t"]);
  await bucket.put("rules/01HYYYYYYYYYYYYYYYYYYYYYYY/meta.json", empty);
  assert.deepEqual(await listTenants(withoutRuleFolder(bucket, "ruler")), ["rules", "t"]);
  await bucket.put(`ruler/downsampled/${ulid}/meta.json`, empty);
  assert.deepEqual(await listTenants(withoutRuleFolder(bucket, "ruler")), ["ruler", "rules", "t"]);
});

test("local: changes apply once stable; a bad file keeps its last version and spares the others", async () => {
  const disk = new MemoryFileSystem();
  await disk.makeDirectory("/rules/t/folder");
  const write = (name: string, expr: string) => {
    const text =
      expr === ""
        ? ""
        : JSON.stringify({ groups: [{ name: "g", rules: [{ record: "r", expr }] }] });
    return disk.writeFileAtomic(`/rules/t/${name}`, Buffer.from(text));
  };
  const limits = { forTenant: () => defaultConfig().limits, version: 1 };
  const rules = new LocalRules("/rules", disk, limits, new RuleParser());
  const poll = async () => {
    const { groups = [], problems = [] } = (await rules.loadAll()).get("t") ?? {};
    return `${groups.map(({ group }) => group.rules[0]?.expr).join()} ${problems.length}`;
  };
  await Promise.all([write("a", "one"), write("b", "two"), write(".b.swp", "hidden")]);
  assert.equal(await poll(), "one,two 0");
  await write("a", "");
  assert.equal(await poll(), "one,two 0", "caught while it is rewritten");
  await Promise.all([write("a", "bad{"), write("b", "three")]);
  assert.deepEqual([await poll(), await poll()], ["one,two 0", "one,three 1"]);
  await disk.remove("/rules/t/a");
  assert.deepEqual([await poll(), await poll()], ["three,one 1", "three 0"]);
  await disk.removeDirectory("/rules");
  await assert.rejects(rules.loadAll(), { code: "ENOENT" });
  assert.equal((await rules.load("t")).groups.length, 1);
});

test("local: a file with the same size and modification time is read at every twelfth poll", async (t) => {
  const disk = new MemoryFileSystem();
  await disk.makeDirectory("/rules/t");
  const write = (name: string) =>
    disk.writeFileAtomic(
      "/rules/t/a",
      Buffer.from(`groups: [{name: ${name}, rules: [{record: r, expr: up}]}]`),
    );
  const stat = disk.stat.bind(disk);
  let modifiedMs = 1;
  disk.stat = async (path) => ({ ...(await stat(path)), modifiedMs });
  const reads = t.mock.method(disk, "readFile").mock;
  const limits = { forTenant: () => defaultConfig().limits, version: 1 };
  const rules = new LocalRules("/rules", disk, limits, new RuleParser());
  const after = async (polls: number) => {
    for (let poll = 0; poll < polls; poll++) await rules.loadAll();
    return (await rules.load("t")).groups[0]?.name;
  };
  await write("a");
  assert.deepEqual([await after(24), reads.callCount()], ["a", 3]);
  await write("b");
  assert.equal(await after(13), "b");
  await write("c");
  modifiedMs++;
  assert.equal(await after(2), "c");
});

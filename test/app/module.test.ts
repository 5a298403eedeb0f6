import assert from "node:assert/strict";
import { test } from "node:test";
import { inOrderOfNeed, moduleOf } from "../../src/app/module.ts";
import { loadModules, TARGETS } from "../../src/app/modules.ts";

interface Parts {
  readonly disk: string;
  readonly server: string;
  readonly log: string;
}

const module = moduleOf<Parts>();
const disk = module("disk", [], () => ({ part: "d" }));
const log = module("log", ["disk"], (_context, needs) => ({ part: needs.disk }));
const server = module("server", [], () => ({ part: "s" }));

const names = (list: readonly { name: string }[]): string[] => list.map(({ name }) => name);

test("what is wanted comes with all it needs, and nothing else", () => {
  assert.deepEqual(names(inOrderOfNeed([disk, server, log], ["log"])), ["disk", "log"]);
  assert.deepEqual(names(inOrderOfNeed([disk, server, log], ["server"])), ["server"]);
});

test("a list in which a module stands before its need is a bug", () => {
  assert.throws(() => inOrderOfNeed([log, disk], ["log"]), /module log stands before disk/);
});

test("a part that is used if it is there is no need, and is built before its user where it is", () => {
  const user = module("server", ["disk", "log?"], (_context, { disk: path, log: name }) => ({
    part: `${path} ${name ?? "no log"}`,
  }));
  assert.deepEqual(names(inOrderOfNeed([disk, log, user], ["server"])), ["disk", "server"]);
  assert.deepEqual(names(inOrderOfNeed([disk, log, user], ["server", "log"])), [
    "disk",
    "log",
    "server",
  ]);
  assert.throws(() => inOrderOfNeed([disk, user, log], ["server"]), /server stands before log/);
});

test("-target=all is every module but the sidecar, with traffic last", async () => {
  const modules = await loadModules(["all"]);
  const all = names(inOrderOfNeed(modules, TARGETS.all));
  const others = names(modules).filter((name) => name !== "sidecar");
  assert.deepEqual(all.toSorted(), others.toSorted());
  assert.equal(all.at(-1), "traffic");
});

test("each target loads all the modules that it needs", async () => {
  const modules = await loadModules(["all"]);
  for (const [target, wanted] of Object.entries(TARGETS)) {
    const own = await loadModules([target as keyof typeof TARGETS]);
    assert.deepEqual(names(inOrderOfNeed(own, wanted)), names(inOrderOfNeed(modules, wanted)));
  }
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { Reachability } from "../../src/cluster/reachability.ts";
import type { MemberChange } from "../../src/gossip/gossip.ts";
import type { Member } from "../../src/gossip/membership/member.ts";
import { TestClock } from "../testkit/test-clock.ts";

test("an ingester is dead until a process with its id is alive, whatever gossip calls that", () => {
  let listener: (change: MemberChange) => void = () => undefined;
  const gossip = {
    members: [] as Member[],
    onMemberChange(added: typeof listener): { cancel(): void } {
      listener = added;
      return { cancel: () => undefined };
    },
  };
  const reachability = new Reachability(gossip, new TestClock());
  const become = (name: string, status: Member["status"]): void => {
    const member = { name, status, meta: Buffer.from('{"ingester":"i-1"}') } as unknown as Member;
    gossip.members = [...gossip.members.filter((other) => other.name !== name), member];
    if (status !== "suspect") listener({ type: "member-updated", member });
  };
  const failing = (): string => [...reachability.failing()].join();

  become("host-aaaa", "suspect");
  assert.equal(failing(), "i-1,suspect");
  become("host-aaaa", "dead");
  gossip.members = [];
  assert.equal(failing(), "i-1,dead", "also after gossip has forgotten it");
  become("host-bbbb", "alive");
  become("host-cccc", "alive");
  become("host-bbbb", "dead");
  become("host-cccc", "left");
  assert.equal(failing(), "");
  assert.deepEqual(
    reachability.events().map(({ isReachable }) => isReachable),
    [false, true],
  );
});

test("a ruler that died before this process started is dead after 5 s, and a suspect is not", async () => {
  const member = (ruler: string, status: string) =>
    ({ name: "host", status, meta: Buffer.from(JSON.stringify({ ruler })) }) as unknown as Member;
  const members = [member("up", "alive"), member("slow", "suspect")];
  const gossip = { members, onMemberChange: () => ({ cancel: () => undefined }) };
  const clock = new TestClock();
  const reachability = new Reachability(gossip, clock, "ruler");
  const dead = () => [...reachability.deadAmong(["up", "slow", "gone", "new"])];
  assert.deepEqual(dead(), []);
  members.push(member("new", "alive"));
  await clock.advance(5000);
  assert.deepEqual(dead(), ["gone"]);
  members.push(member("gone", "alive"));
  assert.deepEqual(dead(), []);
});

test("a process stands only for the roles that it runs, although ids default to the host name", async () => {
  const meta = (role: string, ids: object) => Buffer.from(JSON.stringify({ role, ...ids }));
  const members = [
    { name: "x", status: "alive", meta: meta("distributor,ingester", { ingester: "one" }) },
    { name: "two", status: "alive", meta: meta("compactor,ruler", { ruler: "two" }) },
    { name: "y", status: "alive", meta: meta("all", { ingester: "three" }) },
  ] as unknown as Member[];
  const gossip = { members, onMemberChange: () => ({ cancel: () => undefined }) };
  const responding = (ring: "ingester" | "ruler") => [
    ...new Reachability(gossip, new TestClock(), ring).responding(),
  ];
  assert.deepEqual(responding("ruler"), ["two", "three"]);
  assert.deepEqual(responding("ingester"), ["one", "three"]);
});

/** SRV seeds against a DNS server of the test, on loopback. */
import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { test } from "node:test";
import { addressText } from "../../src/base/network.ts";
import { joinAll } from "../../src/gossip/join.ts";
import { lookupSrv } from "../../src/sys/srv-lookup.ts";

const RESOLV_CONF = `# of a pod
search old.test
search prod.svc.test svc.test. ; the last line counts
options timeout:1 ndots:3
`;
const SERVICES: Readonly<Record<string, readonly (readonly [string, number])[]>> = {
  "gossip.svc.test": [
    ["a.test", 7001],
    ["b.test", 7002],
  ],
  "_gossip._tcp.gossip.svc.test": [
    ["gone.test", 7003],
    ["a.test", 7001],
  ],
  "off.prod.svc.test": [["", 0]],
};
const HOSTS: Readonly<Record<string, string[]>> = {
  "a.test": ["10.0.0.1"],
  "b.test": ["10.0.0.2", "fd00:0:0:0::2"],
};

function nameBytes(name: string): number[] {
  const labels = name.split(".").filter((label) => label !== "");
  return [...labels.flatMap((label) => [label.length, ...Buffer.from(label)]), 0];
}

/** RFC 1035 section 4 and RFC 2782. */
function answerTo(query: Buffer, asked: string[]): Buffer {
  const labels: string[] = [];
  let at = 12;
  for (let length = query.readUInt8(at); length > 0; length = query.readUInt8(at)) {
    labels.push(query.toString("ascii", at + 1, at + 1 + length).toLowerCase());
    at += 1 + length;
  }
  asked.push(labels.join("."));
  const records = SERVICES[labels.join(".")] ?? [];
  const code = records.length === 0 ? 3 : 0;
  return Buffer.from([
    ...query.subarray(0, 2),
    ...[0x81, 0x80 | code, 0, 1, 0, records.length, 0, 0, 0, 0],
    ...query.subarray(12, at + 5),
    ...records.flatMap(([target, port]) => {
      const data = [0, 0, 0, 0, port >> 8, port & 255, ...nameBytes(target)];
      return [0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 0, 0, data.length, ...data];
    }),
  ]);
}

async function join(target: string) {
  const asked: string[] = [];
  await using server = createSocket("udp4");
  server.on("message", (query, from) => {
    server.send(answerTo(query, asked), from.port, from.address);
  });
  await once(server.bind(0, "127.0.0.1"), "listening");
  const settings = { resolvConf: RESOLV_CONF, servers: [`127.0.0.1:${server.address().port}`] };
  const dialled: string[] = [];
  const { failures } = await joinAll(
    [target],
    {},
    {
      own: { host: "10.0.0.9", port: 7946 },
      network: {
        lookupService: (name) => lookupSrv(name, settings),
        lookup: async (name) => HOSTS[name] ?? Promise.reject(new Error(`no host ${name}`)),
      },
      whatIsRefused: async () => undefined,
      pushPull: async (to) => void dialled.push(addressText(to)),
    },
  );
  return { asked, dialled, reasons: failures.map(({ reason }) => reason) };
}

test("a short name is tried in the search domains, and records give the ports", async () => {
  assert.deepEqual(await join("dnssrv+gossip"), {
    asked: ["gossip.prod.svc.test", "gossip.svc.test"],
    dialled: ["10.0.0.1:7001", "10.0.0.2:7002", "[fd00::2]:7002"],
    reasons: [],
  });
});

test("a port after the name replaces those of the records", async () => {
  for (const scheme of ["dnssrv", "dnssrvnoa"]) {
    assert.deepEqual(await join(`${scheme}+gossip.svc.test.:7946`), {
      asked: ["gossip.svc.test"],
      dialled: ["10.0.0.1:7946", "10.0.0.2:7946", "[fd00::2]:7946"],
      reasons: [],
    });
  }
});

test("a name with enough dots is tried as it is first; a target that is gone loses no other", async () => {
  assert.deepEqual(await join("dnssrv+_gossip._tcp.gossip.svc.test"), {
    asked: ["_gossip._tcp.gossip.svc.test"],
    dialled: ["10.0.0.1:7001"],
    reasons: ["no host gone.test"],
  });
});

test("what gives no address says why", async () => {
  assert.deepEqual((await join("dnssrv+off")).reasons, [
    "no SRV records (off.prod.svc.test: no target, off.svc.test.: ENOTFOUND, off: ENOTFOUND)",
  ]);
  assert.match((await join("srv+gossip")).reasons.join(), /use dns\+, dnssrv\+ or dnssrvnoa\+/);
  assert.match((await join("dnssrv+gossip:0")).reasons.join(), /is not a valid address/);
});

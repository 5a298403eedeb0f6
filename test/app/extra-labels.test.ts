import assert from "node:assert/strict";
import { test } from "node:test";
import { PROTOCOLS, startWrites } from "./write-fixture.ts";

for (const size of [1, 3] as const) {
  test(`extra_label keeps teams apart in every protocol, with ${size} members [slow]`, async (t) => {
    const { nowMs, send, query, ask } = await startWrites(t, size);
    for (const [at, protocol] of [...PROTOCOLS, "otlp-delta" as const].entries()) {
      const name = `m${at}_total`;
      for (const step of [1, 2, 3]) {
        for (const [team, value] of [
          ["a", 1],
          ["b", 10],
        ] as const) {
          const write = {
            protocol,
            name,
            labels: { team: "sender", gone: "x" },
            timeMs: nowMs + 1000 * step,
          };
          const sent = protocol === "otlp-delta" ? value : value * step;
          const extra = `extra_label=team=${team}&extra_label=gone=&extra_label=zone=%C3%BC=1`;
          assert.equal(await send({ ...write, value: sent, query: extra }), "");
        }
      }
      const total = protocol === "otlp-delta" ? "sum_over_time" : "max_over_time";
      assert.deepEqual(await query(`${total}(${name}[1m])`, nowMs + 3000), ["a ü=1 3", "b ü=1 30"]);
      if (protocol !== "1.0" && protocol !== "2.0") continue;
      const { body } = await ask(`/prometheus/api/v1/query_exemplars?query=${name}`);
      assert.deepEqual(body.match(/"team":"\w+"/g)?.sort(), ['"team":"a"', '"team":"b"']);
    }
  });
}

test("an extra_label that cannot be set refuses the write [slow]", async (t) => {
  const { nowMs, send, query, ask } = await startWrites(t, 1);
  const write = { name: "m_total", labels: {}, timeMs: nowMs, value: 1 };
  const many = Array.from({ length: 17 }, (_, at) => `l${at}=1`).join("&extra_label=");
  for (const protocol of PROTOCOLS) {
    for (const [extra, error] of [
      ["team=a&extra_label=team=b", /another extra_label/],
      ["team=&%65xtra_label=team=a", /another extra_label/],
      ["team", /expected NAME=VALUE/],
      ["__name__=x", /same name/],
      ["__revision__=1", /Muninn reserves/],
      [many, /at most 16/],
      [`a=${"x".repeat(2048)}`, /2048 bytes/],
    ] as const) {
      const answer = await send({ ...write, protocol, query: `extra_label=${extra}` });
      assert.match(answer, /^400 .*invalid extra_label/s);
      assert.match(answer, error);
    }
  }
  assert.deepEqual(await query("m_total", nowMs), []);
  const twice = "extra_label=&extra_label=team=a&extra_label=team=a";
  assert.equal(await send({ ...write, protocol: "1.0", query: twice }), "");
  assert.equal(await send({ ...write, protocol: "1.0" }), "");
  assert.deepEqual(await query("m_total", nowMs), ["m_total 1", "m_total a 1"]);
  const block = "/api/v1/upload/block/01ARZ3NDEKTSV4RRFFQ69G5FAV";
  for (const path of [
    `${block}/start`,
    `${block}/files`,
    `${block}/finish`,
    "/prometheus/config/v1/backfill",
    "/prometheus/config/v1/rules/ns",
  ]) {
    const { statusCode, body } = await ask(`${path}?extra_label=team=a`, Buffer.from("{}"));
    assert.match(`${statusCode} ${body}`, /^40[03] .*cannot.*extra_label/, path);
  }
});

test("series that differ only in the label that extra_label replaces are not merged [slow]", async (t) => {
  const { nowMs, send } = await startWrites(t, 1);
  const write = { protocol: "1.0", name: "m", value: 1, query: "extra_label=team=a" } as const;
  assert.equal(await send({ ...write, labels: { team: "x" }, timeMs: nowMs }), "");
  const answer = await send({ ...write, labels: { team: "y" }, timeMs: nowMs + 1 });
  assert.match(answer, /^400 .*extra_label team would merge/);
});

test("no protocol takes a series with a hidden label [slow]", async (t) => {
  const { nowMs, send, query } = await startWrites(t, 1);
  const write = { name: "m_total", timeMs: nowMs, value: 1 };
  for (const protocol of PROTOCOLS) {
    for (const name of ["__revision__", "__otlp__"]) {
      const answer = await send({ ...write, protocol, labels: { [name]: "1" } });
      assert.match(answer, /reserve/, `${protocol} ${name}`);
    }
  }
  assert.deepEqual(await query("m_total", nowMs), []);
});

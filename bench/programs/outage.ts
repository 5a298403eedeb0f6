/** A Prometheus with the default queue sends 5,000 samples a second to a Muninn with the default limits, which is down for 70 s. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { Muninn } from "../../e2e/harness/muninn.ts";
import { pollUntil } from "../../e2e/harness/poll.ts";
import { Prometheus } from "../../e2e/harness/prometheus.ts";
import { findProgram } from "../../e2e/harness/requirements.ts";
import { MUNINN } from "../servers/kinds.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const SERIES = 5000;
const DOWN_MS = 70_000;
const WAIT_MS = 120_000;

const LOST = { id: "outage-lost", what: "Samples lost to an outage of 70 s", unit: "samples" };

export const outage: BenchProgram = {
  name: "outage",
  what: "what a default Prometheus loses while Muninn is down",
  async run({ table, scale }: BenchContext) {
    if (findProgram("prometheus") === undefined) return;
    await using folder = await temporaryFolder("outage");
    const page = Array.from({ length: SERIES }, (_, n) => `m{n="${n}"} ${n}\n`).join("");
    await using target = createServer((_request, response) =>
      response.setHeader("content-type", "text/plain; version=0.0.4").end(page),
    ).listen(0, "127.0.0.1");
    await once(target, "listening");
    const dataDirectory = join(folder.path, "data");
    await using first = await Muninn.start({ dataDirectory });
    const headers = { "X-Scope-OrgID": "t" };
    await using prometheus = await Prometheus.start({
      folder: folder.path,
      scrapeIntervalMs: 1000,
      targets: { many: `127.0.0.1:${(target.address() as AddressInfo).port}` },
      configuration: { remote_write: [{ url: `${first.url}/api/v1/push`, headers }] },
    });
    const count = async (url: string, query: string, timeMs: number): Promise<number> => {
      const parameters = new URLSearchParams({ query, time: `${timeMs / 1000}` });
      const response = await fetch(`${url}/api/v1/query?${parameters.toString()}`, { headers });
      const { data } = (await response.json()) as { data: { result: { value: string[] }[] } };
      return Number(data.result[0]?.value[1] ?? 0);
    };
    const ours = `${first.url}/prometheus`;
    const hasAllSince = (sinceMs: number): Promise<true> =>
      pollUntil("every series", WAIT_MS, async () => {
        const query = `count(timestamp(m) > ${sinceMs / 1000})`;
        return (await count(ours, query, Date.now())) === SERIES || undefined;
      });
    await hasAllSince(0);

    await first.stop();
    await sleep(scaled(DOWN_MS, scale, 1000));
    await using _second = await Muninn.start({ dataDirectory, port: first.port });
    const endMs = Date.now();
    await hasAllSince(endMs);
    const all = "sum(count_over_time(m[1h]))";
    const lost = (await count(prometheus.url, all, endMs)) - (await count(ours, all, endMs));
    table.add(MUNINN.name, LOST, lost);
    assert.equal(lost, 0);
  },
};

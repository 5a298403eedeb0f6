/** What a label policy costs a query, against the same matchers written out. */
import assert from "node:assert/strict";
import { send } from "../loadgen/sender.ts";
import { MUNINN } from "../servers/kinds.ts";
import { Server } from "../servers/server.ts";
import { pacedLoad } from "./loads.ts";
import { measureQuery } from "./measure-query.ts";
import type { BenchContext, BenchProgram } from "./program.ts";

const TURNS = 4;
const TEAM = 'namespace="payments"';

/** `query` puts matchers into its selector. */
const CASES = [
  {
    id: "policy-small",
    what: "`count` of one metric",
    query: (matchers: string) => `count(node_cpu_seconds_total{${matchers}})`,
  },
  {
    id: "policy-large",
    what: "a sum over an eighth of 100,000 series",
    query: (matchers: string) => `sum by (job) ({job!="",${matchers}})`,
  },
];

export const policy: BenchProgram = {
  name: "policy",
  what: "queries under a label policy, against the same matchers written out",
  async run({ table, scale }: BenchContext) {
    const load = pacedLoad(scale);
    await using server = await Server.start(MUNINN);
    await send(load, { url: server.writeUrl, tenant: MUNINN.tenant });
    for (const { id, what, query } of CASES) {
      const measure = (parameters: Record<string, string>) =>
        measureQuery(server, { id, what, path: "query", parameters }, load, { batches: 3, scale });
      let [writtenMs, policyMs] = [0, 0];
      for (let turn = 0; turn < TURNS; turn++) {
        const written = await measure({ query: query(TEAM) });
        const limited = await measure({ query: query(""), "extra_filters[]": `{${TEAM}}` });
        assert.deepEqual(limited.summary, written.summary);
        writtenMs += written.cpuMs;
        policyMs += limited.cpuMs;
      }
      const figure = {
        id,
        what: `CPU under a label policy ÷ with its matcher written out: ${what}`,
        unit: "×",
        budget: 1.05,
      };
      table.add(MUNINN.name, figure, policyMs / writtenMs);
    }
  },
};

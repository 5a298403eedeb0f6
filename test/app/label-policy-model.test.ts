/** Under a label policy, every read route answers as a Muninn does that stores only the permitted series. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { InjectOptions } from "fastify";
import { defaultConfig } from "../../src/config/defaults.ts";
import type { Matcher } from "../../src/model/matchers.ts";
import { encodeReadRequest } from "../../src/wire/remote-read.ts";
import { bearer, credentialsFile } from "../testkit/credentials.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { compress } from "../testkit/remote-write.ts";
import { METRIC_TYPE, messageV1, type SentSeries } from "../testkit/remote-write-v2.ts";
import { SEED } from "../testkit/seed.ts";
import { type AppFixture, during, until } from "./app-fixture.ts";
import { member, newNetwork } from "./member-fixture.ts";

type Labels = Readonly<Record<string, string>>;
type Selectors = readonly (readonly Matcher[])[];

const HOUR_MS = 3_600_000;
const API = "/prometheus/api/v1";
const ROUNDS = 2;
const POLICIES = 3;
const VALUES = {
  __name__: ["m", "n_total", "target_info"],
  ns: ["a", "b", "a.b", "ü,1", ""],
  job: ["x", "y"],
  secret: ["1", "2", ""],
};
const LIMITS = {
  ...defaultConfig().limits,
  resultsCacheTtlForCardinalityQueryMs: HOUR_MS,
  enabledPromqlExperimentalFunctions: ["all"],
};

const labelSets = fc.uniqueArray(
  fc.record(
    Object.fromEntries(
      Object.entries(VALUES).map(([name, all]) => [name, fc.constantFrom(...all)]),
    ),
  ),
  { minLength: 12, maxLength: 24, selector: (labels) => JSON.stringify(labels) },
);
const matchers = fc.oneof(
  ...Object.entries(VALUES).map(([name, all]) =>
    fc.oneof(
      fc.record({
        type: fc.constantFrom("=", "=", "!="),
        name: fc.constant(name),
        value: fc.constantFrom(...all),
      }),
      fc.record({
        type: fc.constantFrom("=~", "!~"),
        name: fc.constant(name),
        value: fc.constantFrom("a.*", ".+", "x|1|m|"),
      }),
    ),
  ),
  fc.record({
    type: fc.constantFrom("=~", "!~"),
    name: fc.constant("__tenant_id__"),
    value: fc.constant("one.*"),
  }),
) as fc.Arbitrary<Matcher>;
const selectorLists = fc.array(fc.array(matchers, { minLength: 1, maxLength: 2 }), {
  minLength: 1,
  maxLength: 3,
});
const maybe = <Value>(some: fc.Arbitrary<Value>) => fc.option(some, { nil: undefined, freq: 2 });
const policies = fc.record({
  credential: maybe(selectorLists),
  header: maybe(fc.tuple(selectorLists, maybe(selectorLists))),
  filters: fc.array(selectorLists, { maxLength: 2 }),
  job: fc.option(fc.constantFrom(...VALUES.job), { nil: undefined, freq: 2 }),
});
type Policy = typeof policies extends fc.Arbitrary<infer Value> ? Value : never;

const rounds = await fc.sample(
  fc.record({
    data: fc.tuple(labelSets, labelSets),
    policies: fc.array(policies, { minLength: POLICIES, maxLength: POLICIES }),
  }),
  { seed: SEED, numRuns: ROUNDS },
);

function selectorText(all: readonly Matcher[]): string {
  return `{${all.map(({ name, type, value }) => name + type + JSON.stringify(value)).join(",")}}`;
}

function passes(labels: Labels, selectors: Selectors | undefined): boolean {
  const matches = ({ type, name, value }: Matcher): boolean => {
    const own = labels[name] ?? "";
    const isMatch = type.includes("~") ? new RegExp(`^(?:${value})$`).test(own) : own === value;
    return isMatch !== type.startsWith("!");
  };
  return selectors?.some((all) => all.every(matches)) ?? true;
}

function isPermitted(policy: Policy, tenantIndex: number, labels: Labels): boolean {
  const entries = [policy.credential, policy.header?.[tenantIndex], ...policy.filters];
  return (
    entries.every((one) => passes(labels, one)) && (policy.job ?? labels["job"]) === labels["job"]
  );
}

function withPolicy(request: Question, policy: Policy, tenants: readonly string[]): Question {
  const parameters = new URLSearchParams();
  for (const filter of policy.filters) {
    const alternatives = filter.map((one) => selectorText(one).slice(1, -1));
    parameters.append("extra_filters[]", `{${alternatives.join(" or ")}}`);
  }
  if (policy.job !== undefined) parameters.append("extra_label", `job=${policy.job}`);
  const header = policy.header
    ?.flatMap((all = [], at) =>
      all.map((one) => `${tenants[at]}:${encodeURIComponent(selectorText(one))}`),
    )
    .join(",");
  const headers = { ...request.headers, ...(header && { "x-prom-label-policy": header }) };
  if (typeof request.body === "string")
    return { ...request, headers, body: `${request.body}&${parameters.toString()}` };
  return { ...request, headers, url: `${request.url}&${parameters.toString()}` };
}

interface Question {
  readonly method?: "POST";
  readonly url: string;
  readonly headers?: Record<string, string>;
  readonly body?: string | Buffer;
}

/** `isFederated`: only the routes that take several tenants. */
function questions(nowMs: number, isFederated: boolean): Question[] {
  const get = (path: string, parameters: Record<string, string | number> = {}): Question => ({
    url: `${path.startsWith("/") ? "" : `${API}/`}${path}?${new URLSearchParams(parameters as Labels).toString()}`,
  });
  const any = '{job=~".+"}';
  const end = Math.floor(nowMs / HOUR_MS) * 3600;
  const days = { start: end - 96 * 3600, end };
  const expressions = [
    any,
    `count(${any})`,
    "sum by (ns) (rate(n_total[13h]))",
    "info(m)",
    'absent(m{secret="1"})',
    "m and on (ns) n_total",
  ];
  const read = {
    matchers: [{ type: "!=", name: "job", value: "" } as const],
    minTimeMs: 0,
    maxTimeMs: nowMs,
  };
  const common: Question[] = [
    ...expressions.flatMap((query) => [
      get("query", { query, time: nowMs / 1000 }),
      get("query_range", { query, ...days, step: 3600, lookback_delta: "7h" }),
    ]),
    {
      method: "POST",
      url: `${API}/query`,
      headers: { "content-type": "application/x-www-form-urlencoded" },
      body: `query=sum(m)&time=${nowMs / 1000}`,
    },
    ...[{}, days, { "match[]": "m" }, { limit: 2 }].flatMap((more) =>
      ["labels", "label/ns/values", "label/__name__/values", "label/__tenant_id__/values"].map(
        (path) => get(path, more),
      ),
    ),
    get("series", { "match[]": any }),
    get("series", { "match[]": any, ...days }),
    get("query_exemplars", { query: any }),
    get("metadata"),
    get("/federate", { "match[]": any }),
    {
      method: "POST",
      url: `${API}/read?`,
      headers: { "content-type": "application/x-protobuf" },
      body: compress(encodeReadRequest(read, [0])),
    },
  ];
  if (isFederated) return common;
  return [
    ...common,
    get("explain", { query: "sum(rate(n_total[1d]))", time: nowMs / 1000 }),
    get("status/tsdb", { limit: 100 }),
    get("cardinality/label_names"),
    get("cardinality/label_names", { count_method: "active", selector: "m" }),
    get("cardinality/label_values", { "label_names[]": "ns" }),
    get("cardinality/active_series", { selector: any }),
    get("cardinality/growth"),
  ];
}

/** A sample every six hours for three days, and one now. */
function sent(labels: Labels, index: number, nowMs: number): SentSeries {
  const times = Array.from(
    { length: 13 },
    (_, at) => nowMs - (12 - at) * 6 * HOUR_MS - 1000 * index,
  );
  return {
    labels: Object.fromEntries(Object.entries(labels).filter(([, value]) => value !== "")),
    samples: times.slice(index % 3).map((timeMs, at) => [timeMs, 100 * index + at]),
    exemplars: [{ labels: { trace: String(index) }, value: 1, timestamp: nowMs - 1000 * index }],
    metadata: { type: METRIC_TYPE.gauge, help: `About ${labels["__name__"]}`, unit: "" },
  };
}

const SHAPES = {
  "a single process": [["all"]],
  "a frontend with a remote querier and ingester": [
    ["query-frontend"],
    ["querier"],
    ["ingester", "distributor", "store-gateway"],
  ],
} as const;

async function start(shape: (typeof SHAPES)[keyof typeof SHAPES]) {
  const { clock, network } = newNetwork();
  const disk = new MemoryFileSystem();
  const teams = rounds.flatMap((round, at) =>
    round.policies.map(({ credential }, slot) => ({
      name: `team-${at}-${slot}`,
      tenants: ["*"],
      scopes: ["read"],
      ...(credential && { selectors: credential.map(selectorText) }),
    })),
  );
  const owner = { name: "owner", tenants: ["*"], scopes: ["read", "write", "admin"] };
  await disk.writeFileAtomic("/credentials.yaml", credentialsFile([owner, ...teams]));
  const options = { clock, network, limits: LIMITS, multitenancy: true, replicationFactor: 1 };
  const ids = shape.map((_, at) => `10.0.0.${at + 1}`);
  const members = shape.map((target, at) =>
    member(ids[at]!, [...target], {
      ...options,
      join: shape.length > 1 ? ids : [],
      queryFrontend: { parallelizeShardableQueries: true, queryShardingTargetSeriesPerShard: 0 },
      ...(at === 0 && { disk, credentialsFile: "/credentials.yaml" }),
    }),
  );
  // One for each policy of a round, and one that has all series.
  const references = Array.from({ length: POLICIES + 1 }, () =>
    member("10.0.0.1", ["all"], { ...options, network: newNetwork().network }),
  );
  const all = [...members, ...references];
  await during(clock, Promise.all(all.map(({ app }) => app.start())));
  await until(clock, () =>
    all.every(
      ({ app }) =>
        app.readiness().isReady &&
        app.parts.rings?.ingester.view.members[0]?.instance.state === "ACTIVE",
    ),
  );
  return { clock, reader: members[0]!, writer: members.at(-1)!, references, all };
}

for (const [name, shape] of Object.entries(SHAPES)) {
  test(`${name} shows a policy's series and no others, with caches and other policies [slow]`, async () => {
    const { clock, reader, writer, references, all } = await start(shape);
    const push = async ({ server }: AppFixture, tenant: string, series: SentSeries[]) => {
      const type = { "content-type": "application/x-protobuf", "content-encoding": "snappy" };
      const headers = { ...bearer("owner"), ...type, "x-scope-orgid": tenant };
      const request = {
        method: "POST",
        url: "/api/v1/push",
        headers,
        body: compress(messageV1(series)),
      } as const;
      const answer = await during(clock, server.app.inject(request));
      assert.equal(answer.statusCode, 200, answer.body);
    };
    // The clock stands still meanwhile, so that all are asked at one time.
    const ask = async ({ app, server }: AppFixture, question: Question, headers: Labels) => {
      const answer = await server.app.inject({
        ...question,
        headers: { ...question.headers, ...headers },
      } as InjectOptions);
      // Results are cached in the background, and an injected request may never let the event loop turn.
      await app.parts.queryFrontend?.cache?.results.written();
      return { status: answer.statusCode, body: answer.rawPayload.toString("latin1") };
    };
    let differences = 0;
    for (const [at, round] of rounds.entries()) {
      const tenants = [`one-${at}`, `two-${at}`];
      const slots = [
        ...round.policies,
        { credential: undefined, header: undefined, filters: [], job: undefined },
      ];
      const nowMs = clock.nowMs();
      for (const [index, tenant] of tenants.entries()) {
        const series = round.data[index]!.map((labels, number) => sent(labels, number, nowMs));
        await push(writer, tenant, series);
        for (const [slot, policy] of slots.entries()) {
          const own = series.filter(({ labels }) =>
            isPermitted(policy, index, { ...labels, __tenant_id__: tenant }),
          );
          if (own.length > 0) await push(references[slot]!, tenant, own);
        }
      }
      // Caches keep nothing that a recent late sample may have changed.
      await clock.advance(90_000);
      for (const tenant of [tenants[0]!, tenants.join("|")]) {
        for (const question of questions(nowMs, tenant.includes("|"))) {
          const header = { "x-scope-orgid": tenant };
          const uncached = { ...header, "cache-control": "no-store" };
          const expected = await Promise.all(references.map((one) => ask(one, question, uncached)));
          differences += new Set(expected.map(({ body }) => body)).size - 1;
          for (const [slot, policy] of [...slots.entries(), ...slots.entries()]) {
            const credential = bearer(slot < POLICIES ? `team-${at}-${slot}` : "owner");
            const found = await ask(reader, withPolicy(question, policy, tenants), {
              ...header,
              ...credential,
            });
            const where = `SEED=${SEED}: ${tenant} ${question.url} under ${JSON.stringify(policy)}`;
            assert.deepEqual(found, expected[slot], where);
            assert.ok(found.status === 200 || found.status === 422, `${where}: ${found.body}`);
          }
        }
      }
    }
    assert.ok(differences > 100, `the policies changed only ${differences} answers`);
    const { body: metrics } = await ask(reader, { url: "/metrics" }, bearer("owner"));
    for (const type of ["query_range", "label_names_and_values", "cardinality"]) {
      assert.match(metrics, new RegExp(`cache_hits_total{request_type="${type}"} [1-9]`));
    }
    await during(clock, Promise.all(all.map(({ app }) => app.stop())));
  });
}

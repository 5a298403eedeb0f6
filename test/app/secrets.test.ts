/** A secret in any option is refused or masked, and no message, route or log line shows it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { stringify } from "yaml";
import type { CommandMachine } from "../../src/cli/command.ts";
import { readExternalLabels } from "../../src/cli/tool/import/external-labels.ts";
import { type LoadResult, loadConfig } from "../../src/config/load.ts";
import { flagTexts, printConfig } from "../../src/config/print.ts";
import { readRuntimeFiles, runtimeDefaults } from "../../src/config/runtime-file.ts";
import { placedOptions } from "../../src/config/schema.ts";
import { parseCredentials } from "../../src/http/auth/credentials-file.ts";
import type { HttpExchange, HttpRequest } from "../../src/sys/http-client.ts";
import { MemoryFileSystem } from "../testkit/memory-file-system.ts";
import { during, newApp } from "./app-fixture.ts";

const SECRET = /hunter2/;
const URLS = [
  "http://me:hunter2@host:1",
  "https://host/a?token=hunter2",
  "redis://:a/b hunter2@host",
];

function load(file: string, ...argv: readonly string[]): Promise<LoadResult> {
  return loadConfig({
    argv: ["-config.file=m.yaml", ...argv],
    readFile: async () => file,
    env: {},
  });
}

function shownOf(loaded: LoadResult): string {
  if ("errors" in loaded) return loaded.errors.join("\n");
  const { warnings, config } = loaded;
  return JSON.stringify([warnings, printConfig(config, "diff"), flagTexts(config)]);
}

test("a URL's secret is shown for no option [slow]", async () => {
  for (const { option } of placedOptions) {
    const isAddress = /(?:endpoint|addresses|_url|join_members)$/.test(option.yaml);
    for (const url of isAddress ? [...URLS, "me:hunter2@host:1", "host?key=hunter2"] : URLS) {
      const tree = option.yaml
        .split(".")
        .reduceRight<unknown>((inner, key) => ({ [key]: inner }), url);
      assert.doesNotMatch(shownOf(await load(stringify(tree))), SECRET, option.yaml);
    }
    if (option.flag === undefined) continue;
    assert.doesNotMatch(shownOf(await load("", `-${option.flag}=${URLS[0]}`)), SECRET, option.flag);
  }
});

test("a mistake beside a secret does not quote it [slow]", async () => {
  const loaded = await load("");
  assert.ok("config" in loaded);
  for (const value of [
    ...["*hunter2", "!hunter2", "!a!hunter2", "|hunter2", ">hunter2", "@hunter2", "[hunter2"],
    ...['"hunter2', '"\\uhunter2"', "'a' hunter2", "a: hunter2", "{a: hunter2}", "]hunter2"],
  ]) {
    assert.doesNotMatch(shownOf(await load(`server:\n  rpc_secret: ${value}`)), /hunt/, value);
    const text = `overrides:\n  a:\n    ruler_alertmanager_client_config:\n      bearer_token: ${value}`;
    const reading = readRuntimeFiles([{ path: "r.yaml", text }], runtimeDefaults(loaded.config));
    assert.doesNotMatch("errors" in reading ? reading.errors.join() : "loaded hunt", /hunt/, value);
    assert.throws(
      () => parseCredentials(`credentials:\n  - hash: ${value}`),
      (error: Error) => !error.message.includes("hunt"),
      value,
    );
  }
  for (const [file = "", ...argv] of [
    ["server: {rpc_secret:hunter2}"],
    ["limits: {ruler_alertmanager_client_config: {bearer_token:hunter2}}"],
    ["", "-server.rpc-secrt", "hunter2"],
    ["", "-server.rpc-secret=", "hunter2"],
    ["", "-server.rpc-secret:hunter2"],
    ["", "server.rpc-secret=hunter2"],
    ["", "-log.level", "-server.rpc-secret=hunter2"],
  ]) {
    const refused = await load(file, ...argv);
    assert.ok("errors" in refused, file + argv.join());
    assert.doesNotMatch(shownOf(refused), SECRET);
  }
});

test("a syntax error in the prometheus.yml of an import does not show its passwords", async () => {
  const fileSystem = new MemoryFileSystem();
  await fileSystem.writeFileAtomic("p.yml", Buffer.from("password: hunter2\n  url: [a"));
  const machine = { fileSystem } as Partial<CommandMachine> as CommandMachine;
  await assert.rejects(readExternalLabels("p.yml", [], machine), /^(?!.*hunter2).*line 1: /s);
});

const FILE = `
target: all,sidecar
multitenancy_enabled: false
server: {http_listen_address: 127.0.0.1, http_listen_port: 0, rpc_secret: hunter2}
runtime_config: {file: /runtime.yaml}
sidecar: {tsdb_path: /prometheus, prometheus_url: "http://me:hunter2@prometheus/p/?token=hunter2"}
blocks_storage: {s3: {access_key_id: hunter2, secret_access_key: hunter2}}
ruler:
  alertmanager_url: http://alertmanager
  alertmanager_client:
    proxy_url: http://me:hunter2@proxy
    oauth2:
      client_id: me
      client_secret: hunter2
      token_url: http://me:hunter2@issuer/?key=hunter2
      endpoint_params: {assertion: hunter2}
`;
const RUNTIME = `
overrides:
  anonymous:
    ruler_alertmanager_client_config:
      alertmanager_url: http://other
      oauth2: {client_id: me, token_url: "http://issuer/?key=hunter2", endpoint_params: {key: hunter2}}
`;

test("no route or log line shows a secret, and Prometheus gets its own [slow]", async () => {
  const loaded = await load(FILE);
  assert.ok("config" in loaded, shownOf(loaded));
  const disk = new MemoryFileSystem();
  await disk.makeDirectory("/prometheus");
  await disk.writeFileAtomic("/runtime.yaml", Buffer.from(RUNTIME));
  const sent: (HttpRequest | HttpExchange)[] = [];
  const send = async (request: HttpRequest | HttpExchange) => {
    sent.push(request);
    // The sidecar joins its ring, and so is asked by queries, once it has the external labels.
    if (!request.url.includes("status/config")) throw new Error(`no route for ${request.url}`);
    const yaml = "global: {external_labels: {site: a}}";
    return { status: 200, contentType: "", body: JSON.stringify({ data: { yaml } }) as never };
  };
  const { app, server, clock, logger } = newApp({
    ...loaded,
    disk,
    explicit: [...loaded.explicit],
    machine: { httpClient: { request: send, exchange: send } },
  });
  const paths: string[] = [];
  server.app.addHook("onRoute", ({ method, url }) => {
    if (method.includes("GET")) paths.push(url.replaceAll(/:\w+|\*/g, "anonymous"));
  });
  await during(clock, app.start());
  await clock.advance(60_000);
  let shown = "";
  for (const path of paths) {
    for (const accept of ["text/html", "application/json"]) {
      const request = { url: `${path}?query=up&match[]=up`, headers: { accept } };
      const { body } = await during(clock, server.app.inject(request));
      assert.doesNotMatch(body, SECRET, path);
      shown += body;
    }
  }
  await during(clock, app.stop());
  assert.doesNotMatch(
    JSON.stringify(logger.lines, (_, one) => (one instanceof Error ? one.stack : one)),
    SECRET,
  );
  assert.match(shown, /prometheus_url: http:\/\/\*+@prometheus/);
  assert.match(shown, /request to Prometheus failed at http:\/\/prometheus\/p\/api\/v1\//);
  for (const { url, headers } of sent) {
    assert.match(url, /^http:\/\/prometheus\/p\/api\/v1\/.*[?&]token=hunter2$/);
    assert.equal(headers?.["authorization"], `Basic ${btoa("me:hunter2")}`);
  }
});

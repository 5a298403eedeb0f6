/** Where the process's credentials go when a tenant overrides the Alertmanager settings. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { notifierOptions } from "../../../src/app/ruler-options.ts";
import { loadConfig } from "../../../src/config/load.ts";
import type { AlertmanagerOverrides } from "../../../src/model/limits.ts";
import type { PostRequest } from "../../../src/sys/http-poster.ts";
import { Rig } from "./rig.ts";

const OURS = "https://ours.test";
const THEIRS = "https://theirs.test";
const OAUTH2 = { client_id: "me", client_secret: "SECRET", token_url: "https://token.test" };
const CREDENTIALS = [
  { basic_auth_username: "me", basic_auth_password: "SECRET" },
  { bearer_token: "SECRET" },
  { bearer_token_file: "/SECRET" },
  { oauth2: OAUTH2 },
  { tls_cert_path: "/certificate", tls_key_path: "/SECRET" },
];

/** Sends one alert. Returns the origins that were asked, with `!` after those that got the secret. */
async function reached(file: object, own: AlertmanagerOverrides): Promise<string[]> {
  const readFile = async () => JSON.stringify(file);
  const loaded = await loadConfig({ argv: ["-config.file=m.yaml"], readFile, env: {} });
  assert.ok("config" in loaded, JSON.stringify(loaded));
  const limits = { ...loaded.config.limits, rulerAlertmanagerClientConfig: own };
  const { tenantConfig } = notifierOptions(loaded.config, { forTenant: () => limits, version: 1 });
  const origins = new Set<string>();
  const post = async (request: PostRequest) => {
    const basic = request.headers["authorization"]?.match(/^Basic (.*)/)?.[1] ?? "";
    const hasSecret = (JSON.stringify(request) + atob(basic)).includes("SECRET");
    origins.add(new URL(request.url).origin + (hasSecret ? "!" : ""));
    return { status: 200, body: JSON.stringify({ access_token: hasSecret ? "SECRET" : "own" }) };
  };
  const rig = new Rig({ post, close: async () => {} }, {}, { tenantConfig });
  rig.fileSystem.readFile = async (path) => Buffer.from(path);
  rig.send("1");
  await rig.clock.advance(0);
  origins.delete(`${OAUTH2.token_url}!`);
  return [...origins].sort();
}

test("the process's credentials go only to the URL that they were given for [slow]", async () => {
  for (const given of CREDENTIALS) {
    const inLimits = (more: object) => ({ ruler_alertmanager_client_config: more });
    for (const file of [
      { ruler: { alertmanager_url: OURS, alertmanager_client: given } },
      { limits: inLimits({ alertmanager_url: OURS, ...given }) },
      { ruler: { alertmanager_client: given }, limits: inLimits({ alertmanager_url: OURS }) },
    ]) {
      for (const [own, expected] of [
        [{}, [`${OURS}!`]],
        [{ alertmanager_url: `${OURS}:443/` }, [`${OURS}!`]],
        [{ alertmanager_url: THEIRS }, [THEIRS]],
        [{ alertmanager_url: THEIRS, basic_auth_username: "you" }, [THEIRS]],
        [{ alertmanager_url: `${OURS}/theirs` }, [OURS]],
        [{ alertmanager_url: `${THEIRS},${OURS}` }, [`${OURS}!`, THEIRS]],
        [{ alertmanager_url: `${OURS},${THEIRS}` }, [`${OURS}!`, THEIRS]],
        [{ proxy_url: "http://proxy.test" }, [OURS]],
      ] as const)
        assert.deepEqual(await reached(file, own), expected, JSON.stringify([file, own]));
    }
    const withoutUrl = { ruler: { alertmanager_client: given } };
    assert.deepEqual(await reached(withoutUrl, { alertmanager_url: THEIRS }), [THEIRS]);
  }
});

test("an OAuth2 secret does not go to a tenant's token endpoint", async () => {
  const file = { ruler: { alertmanager_url: OURS, alertmanager_client: { oauth2: OAUTH2 } } };
  const oauth2 = { client_id: "you", token_url: THEIRS };
  assert.deepEqual(await reached(file, { oauth2 }), [OURS, THEIRS]);
});

test("a password in the process's URL does not pass a tenant's proxy", async () => {
  const file = { ruler: { alertmanager_url: "https://me:SECRET@ours.test" } };
  assert.deepEqual(await reached(file, {}), [`${OURS}!`]);
  assert.deepEqual(await reached(file, { proxy_url: "http://proxy.test" }), [OURS]);
});

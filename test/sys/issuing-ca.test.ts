/** A chain of root, issuing CA and leaf, where only a part of it is trusted. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { Agent, request } from "undici";
import { temporaryFolder } from "../../e2e/harness/folder.ts";
import { unlessInstalled } from "../../e2e/harness/requirements.ts";
import { trustSystemCas } from "../../src/sys/system-cas.ts";

test("clients and servers trust an issuing CA without its root, but not its sibling [slow]", {
  skip: unlessInstalled("openssl"),
}, async (t) => {
  await using folder = await temporaryFolder("issuing-ca");
  const read = (name: string): string => readFileSync(join(folder.path, name), "utf8");
  const issue = (name: string, issuer: string | undefined, isCa: boolean): string => {
    const words = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=${name} -keyout ${name}.key -out ${name}
      -addext basicConstraints=critical,CA:${isCa} -addext subjectAltName=IP:127.0.0.1
      ${issuer === undefined ? "" : `-CA ${issuer} -CAkey ${issuer}.key`}`;
    execFileSync("openssl", words.trim().split(/\s+/), { cwd: folder.path, stdio: "pipe" });
    return read(name);
  };
  const root = issue("root", undefined, true);
  const [issuing, sibling] = [issue("issuing", "root", true), issue("sibling", "root", true)];
  const leaf = issue("leaf", "issuing", false);
  const own = { cert: leaf + issuing + root, key: read("leaf.key") };
  const env = { SSL_CERT_FILE: join(folder.path, "issuing"), SSL_CERT_DIR: ":" };
  const systemCas = trustSystemCas(env, assert.fail);

  const server = createServer({ requestCert: true }, (_, response) => response.end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const connects = async (ofClient: string | undefined, ofServer: string): Promise<boolean> => {
    server.setSecureContext({ ...own, ca: ofServer });
    const dispatcher = new Agent({ connect: { ...own, ...(ofClient && { ca: ofClient }) } });
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return await request(url, { dispatcher })
      .then(
        () => true,
        () => false,
      )
      .finally(() => dispatcher.destroy());
  };
  assert.equal(await connects(root, root), true);
  assert.equal(await connects(issuing, root), true);
  assert.equal(await connects(root, issuing), true);
  assert.equal(await connects(leaf, leaf), true);
  assert.equal(await connects(sibling, root), false);
  assert.equal(await connects(root, sibling), false);
  // A CA file replaces the system's CAs.
  assert.equal(await connects(undefined, root), true);
  assert.equal(await connects(sibling, root), false);
  env.SSL_CERT_FILE = join(folder.path, "sibling");
  systemCas.forget();
  assert.equal(await connects(undefined, root), false);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import type { PostRequest, PostResponse } from "../../../src/sys/http-poster.ts";
import { attempt, basic, rigFor, serve } from "./loopback.ts";
import { Rig } from "./rig.ts";

const API = "/api/v2/alerts";

/** Sends an alert to https://am.test. URLs that are not in `responses` accept it. */
async function follow(responses: Record<string, Partial<PostResponse>>) {
  const requests: PostRequest[] = [];
  const post = async (request: PostRequest): Promise<PostResponse> => {
    if (request.body !== "[]") requests.push(request);
    return { status: 200, body: "", ...responses[request.url] };
  };
  const config = {
    alertmanagerUrl: "https://u:p@am.test",
    client: { tlsCertPath: "/c", tlsKeyPath: "/c" },
  };
  const rig = new Rig({ post, close: async () => {} }, config);
  rig.fileSystem.readFile = async () => Buffer.from("PEM");
  rig.send("1");
  await rig.clock.advance(0);
  const reason = rig.logger.lines[0]?.fields["reason"] ?? "";
  return { requests, reason: reason as string, queued: await rig.metric("queue_length") };
}

for (const status of [301, 302, 307, 308]) {
  test(`after status ${status}, the alerts are posted to the new place`, async (t) => {
    const { address, seen } = await serve(t, ({ request }) =>
      request.url === API ? [status, "", { location: `/new${API}` }] : [200, ""],
    );
    const rig = rigFor(t, `http://u:p@${address}`, {});
    await attempt(rig);
    assert.deepEqual(rig.logger.lines, []);
    const { request, body } = seen[1] ?? assert.fail();
    assert.deepEqual(
      [request.method, request.url, request.headers.authorization, body],
      ["POST", `/new${API}`, basic("u:p"), seen[0]?.body],
    );
  });
}

test("credentials follow a redirect only to their host and port, and not out of TLS", async () => {
  for (const [origin, isSent] of [
    ["https://am.test", true],
    ["https://am.test:8443", false],
    ["https://eu.am.test", false],
    ["https://spam.test", false],
    ["http://am.test", false],
  ] as const) {
    const { requests, queued } = await follow({
      [`https://am.test${API}`]: { status: 307, location: `${origin}/a` },
      [`${origin}/a`]: { status: 307, location: "https://am.test/back" },
    });
    const sent = requests.map(({ headers }) => "authorization" in headers);
    assert.deepEqual([sent, queued], [[true, isSent, isSent], 0], origin);
    assert.deepEqual(
      requests.map(({ transport }) => transport.tls?.key === "PEM"),
      sent,
    );
    assert.equal(requests[2]?.headers["x-scope-orgid"], "t");
  }
});

test("alerts stay queued after a redirect that leads to no Alertmanager", async () => {
  const page = { "https://sso.test/login?state=secret": { body: "\n<!DOCTYPE html>" } };
  const login = "https://u:secret@sso.test/login?state=secret";
  for (const [response, expected] of [
    [{ status: 302, location: login }, /^status 302: .*https:\/\/sso\.test\/login\b/],
    [{ status: 307, location: login }, /https:\/\/sso\.test\/login\b.*web page/],
    [{ status: 303, location: `/other${API}` }, /^status 303: /],
    [{ status: 307, location: "ftp://am.test/" }, /^status 307: .*Location/],
    [{ status: 307 }, /^status 307: .*Location/],
    [{ status: 308, location: API }, /10 redirects/],
  ] as const) {
    const { reason, queued } = await follow({ [`https://am.test${API}`]: response, ...page });
    assert.match(reason, expected);
    assert.doesNotMatch(reason, /secret/);
    assert.equal(queued, 1);
  }
});

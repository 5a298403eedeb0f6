/** Server-side encryption with keys of a key management service (SSE-KMS), one key a tenant. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { runTool } from "./harness/cluster-tool.ts";
import { FaultProxy } from "./harness/fault-proxy.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { S3_PROGRAMS, S3Server } from "./harness/s3-server.ts";

const OVERRIDES = `
overrides:
  team-b:
    s3_sse_type: SSE-KMS
    s3_sse_kms_key_id: key-2
    s3_sse_kms_encryption_context: '{"team":"b"}'
  team-c:
    s3_sse_type: SSE-KMS
    s3_sse_kms_key_id: missing
`;

test("every object is encrypted with its tenant's key, and a wrong key says where to look", {
  skip: unlessInstalled(...S3_PROGRAMS),
}, async () => {
  await using server = await S3Server.start();
  await server.makeBucket("encrypted");
  await using proxy = await FaultProxy.start(server.endpoint);
  // As a bucket whose policy forbids what is not encrypted.
  proxy.faultOf = (request) =>
    isOpenWrite(request) ? { kind: "answer", status: 403, code: "AccessDenied" } : undefined;
  await using folder = await temporaryFolder("s3-encryption");
  const overrides = join(folder.path, "overrides.yaml");
  await writeFile(overrides, OVERRIDES);
  const flags = [
    ...server.flags("encrypted"),
    `-blocks-storage.s3.endpoint=${proxy.endpoint}`,
    "-blocks-storage.s3.sse.type=SSE-KMS",
    "-blocks-storage.s3.sse.kms-key-id=key-1",
    `-runtime-config.file=${overrides}`,
    "-admin-api.enabled",
  ];
  await using muninn = await Muninn.start({ dataDirectory: join(folder.path, "data"), flags });

  const samples = [{ timestampMs: Date.now(), value: 1 }];
  for (const tenant of ["team-a", "team-b", "team-c"]) {
    const pushed = await muninn.push(tenant, [{ labels: { __name__: "up" }, samples }]);
    assert.equal(pushed.status, 200, pushed.body);
  }
  const flush = (tenant: string) => muninn.request(`/ingester/flush?tenant=${tenant}`);
  for (const tenant of ["team-a", "team-b"]) {
    assert.equal((await flush(tenant)).status, 204, muninn.program.output);
    const path = "/prometheus/api/v1/admin/tsdb/delete_series?match[]=down";
    const deleted = await muninn.request(path, { method: "POST", tenant });
    assert.equal(deleted.status, 204, deleted.body);
  }
  const objects = [...(await server.encryptionKeys("encrypted")).keys()].join("\n");
  const block = /^team-b\/(\w+)\/meta\.json$/m.exec(objects)?.[1] ?? "";
  const marked = await runTool("bucket", "mark", "team-b", block, "--as=no-compact", ...flags);
  assert.equal(marked.code, 0, marked.output);
  const refused = await flush("team-c");
  assert.equal(refused.status, 500);
  assert.match(refused.body, /check \S+\.sse\.kms_key_id, .*kms-keyid: missing/);
  assert.equal(proxy.faultCount, 0, muninn.program.output);

  const keys = await server.encryptionKeys("encrypted");
  for (const [tenant, expected] of [
    ["team-a", "key-1"],
    ["team-b", "key-2"],
  ] as const) {
    const own = [...keys].filter(([object]) => object.startsWith(`${tenant}/`));
    assert.ok(own.length >= 4, "chunks, index, meta.json, deletions, marks");
    assert.deepEqual(new Set(own.map(([, key]) => key)), new Set([expected]));
  }
  const verified = await runTool("bucket", "verify", "--deep", ...server.flags("encrypted"));
  assert.match(verified.output, /^ok: 2 blocks/m);
});

function isOpenWrite({ method, url = "", headers }: IncomingMessage): boolean {
  const isPart = url.includes("uploadId=");
  return method === "PUT" && !isPart && headers["x-amz-server-side-encryption"] !== "aws:kms";
}

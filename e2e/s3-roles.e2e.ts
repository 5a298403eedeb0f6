/** Without keys in the configuration, the role of the machine, container or pod gives them, and new ones before they end. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { FaultProxy } from "./harness/fault-proxy.ts";
import { temporaryFolder } from "./harness/folder.ts";
import { Muninn } from "./harness/muninn.ts";
import { pollUntil } from "./harness/poll.ts";
import { unlessInstalled } from "./harness/requirements.ts";
import { RoleServer, type RoleSource } from "./harness/role-server.ts";
import { S3_PROGRAMS, S3Server } from "./harness/s3-server.ts";

/** With what it says where it gives nothing. */
const SOURCES: ReadonlyMap<RoleSource, RegExp> = new Map([
  ["instance", /there are no credentials; set \S+\.access_key_id .* or give the instance a role/],
  ["container", /there are no credentials; set \S+\.access_key_id .* or give the instance a role/],
  ["web identity", /this process cannot assume the role in AWS_ROLE_ARN/],
]);

describe("keys of a role", { skip: unlessInstalled(...S3_PROGRAMS) }, () => {
  let server: S3Server;
  before(async () => {
    server = await S3Server.start();
    await server.makeBucket("roles");
  });
  after(async () => await server[Symbol.asyncDispose]());

  for (const [source, refusal] of SOURCES) {
    test(`of the ${source}: blocks are written, with new keys in time; without a role it says so`, async () => {
      await using roles = await RoleServer.start(server);
      await using proxy = await FaultProxy.start(server.endpoint);
      const sessions = new Set<unknown>();
      proxy.faultOf = ({ headers }) => void sessions.add(headers["x-amz-security-token"]);
      const flags = [
        ...server.flags("roles"),
        `-blocks-storage.s3.endpoint=${proxy.endpoint}`,
        "-blocks-storage.s3.native-aws-auth-enabled",
      ];
      const environment = roles.environment(source);
      await using folder = await temporaryFolder("s3-roles");
      {
        await using muninn = await Muninn.start({
          dataDirectory: folder.path,
          flags,
          environment,
        });
        const samples = [{ timestampMs: Date.now(), value: 1 }];
        const pushed = await muninn.push("team", [{ labels: { __name__: "up" }, samples }]);
        assert.equal(pushed.status, 200, pushed.body);
        const flushed = await muninn.request("/ingester/flush", { method: "POST" });
        assert.equal(flushed.status, 204, flushed.body);
        assert.ok(sessions.has("session-1") && sessions.has("session-2"), [...sessions].join());
        assert.equal(sessions.has(undefined), false, "a request with the keys of the flags");
        await muninn.stop();
      }
      roles.isRefusing = true;
      await using muninn = await Muninn.launch({
        dataDirectory: folder.path,
        flags,
        environment,
      });
      const said = () => refusal.exec(muninn.program.output) ?? undefined;
      await pollUntil(`muninn to say ${refusal}`, 60_000, said);
    });
  }
});

/** One tenant sends bodies that expand, eight at a time, and then slow ones, while another pushes as usual. Needs root. */
import assert from "node:assert/strict";
import { request } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { EXPANDING, ORDINARY, type PushBody } from "../../e2e/harness/expanding-bodies.ts";
import { must } from "../../src/base/assert.ts";
import { MUNINN } from "../servers/kinds.ts";
import { MemoryLimit } from "../servers/memory-limit.ts";
import { Server } from "../servers/server.ts";
import { type BenchContext, type BenchProgram, scaled } from "./program.ts";

const LIMIT_MIB = 512;
/** Decompressed: what the shared kernel takes, just within what this process allows, and just within the configured limit. */
const SIZES = [2e6, 40e6, 95e6];
const ORDINARY_BYTES = 24e6;
const SLOW_UPLOADS = 2500;

const PEAK = {
  id: "push-bodies-memory",
  what: `Peak memory without the file cache, under a limit of ${LIMIT_MIB} MiB`,
  unit: "MiB",
};
const SLOWEST = { id: "push-bodies-other", what: "Slowest push of another tenant", unit: "ms" };

export const pushBodies: BenchProgram = {
  name: "push-bodies",
  what: `bodies that expand, large ones and slow ones in ${LIMIT_MIB} MiB`,
  async run({ table, scale }: BenchContext) {
    await using limit = await MemoryLimit.create(LIMIT_MIB * 2 ** 20);
    await using server = await Server.start(limit.around(MUNINN));
    const post = async (tenant: string, { path, headers, body }: PushBody): Promise<string> => {
      const options = { method: "POST", headers: { ...headers, "x-scope-orgid": tenant }, body };
      const response = await fetch(server.url + path, options);
      return `${response.status} ${await response.text()}`;
    };
    const usual = must(ORDINARY["1.0, a backlog"], "it is a shape")(600_000, Date.now());
    let slowestMs = 0;
    const besideUsualPushes = async (work: Promise<unknown>): Promise<void> => {
      const ended = work.then(() => true);
      do {
        const startMs = performance.now();
        assert.match(await post("usual", usual), /^200/);
        slowestMs = Math.max(slowestMs, performance.now() - startMs);
      } while (!(await Promise.race([ended, sleep(100, false)])));
    };

    for (const [name, shape] of Object.entries(EXPANDING)) {
      for (const bytes of scale < 1 ? [2e6] : SIZES) {
        const body = shape(bytes, Date.now());
        const all = Array.from({ length: scaled(8, scale, 1) }, async () => {
          assert.match(await post("expanding", body), /^(?:20.|400|413)/, `${name}, ${bytes}`);
        });
        await besideUsualPushes(Promise.all(all));
      }
    }
    for (const [name, shape] of Object.entries(ORDINARY)) {
      const stored = post("large", shape(scaled(ORDINARY_BYTES, scale, 3e6), Date.now()));
      await besideUsualPushes(stored);
      assert.match(await stored, /^200/, name);
    }

    const uploads = Array.from({ length: scaled(SLOW_UPLOADS, scale, 10) }, (_, n) => {
      const headers = { "x-scope-orgid": "slow", "content-length": n < 4 ? 40e6 : 300_000 };
      const upload = request(server.writeUrl, { method: "POST", headers, agent: false });
      upload.on("error", () => undefined).write(Buffer.alloc(headers["content-length"] - 1));
      return upload;
    });
    await besideUsualPushes(sleep(scaled(5000, scale, 200)));
    for (const upload of uploads) upload.destroy();
    table.add(MUNINN.name, PEAK, limit.peakBytes / 2 ** 20);
    table.add(MUNINN.name, SLOWEST, slowestMs);
  },
};

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import protobuf from "protobufjs/light.js";
import { finish } from "../../src/base/work.ts";
import type { IntakeAnswer } from "../../src/kernel/host/intake.ts";
import { compress, namedSeries } from "../testkit/remote-write.ts";
import { encodeWriteRequest } from "../testkit/write-request.ts";
import { copied, LIMITS, NOW, newKernel } from "./intake-fixture.ts";

const SERIES = 40;

function version1(): Uint8Array {
  const timeseries = Array.from({ length: SERIES }, (_, i) =>
    namedSeries(i === 7 ? "not valid" : `m${i}`, { job: `j${i % 3}` }, [[NOW + i, i]]),
  );
  return encodeWriteRequest({ timeseries });
}

/** Half of the symbols follow the series that use them. */
function version2(): Uint8Array {
  const writer = protobuf.Writer.create();
  const symbols = ["", "__name__", ...Array.from({ length: SERIES }, (_, i) => `m${i}`)];
  for (const symbol of symbols.slice(0, SERIES / 2)) writer.uint32(34).string(symbol);
  for (let i = 0; i < SERIES; i++) {
    writer.uint32(42).fork();
    writer.uint32(10).bytes(Uint8Array.of(1, 2 + i));
    writer.uint32(18).fork().uint32(9).double(i).uint32(16).int64(NOW).ldelim();
    writer.ldelim();
  }
  for (const symbol of symbols.slice(SERIES / 2)) writer.uint32(34).string(symbol);
  return writer.finish();
}

const BODIES = [
  { format: "1.0", body: compress(version1()), rows: SERIES - 1 },
  { format: "1.0-uncompressed", body: version1(), rows: SERIES - 1 },
  { format: "2.0", body: compress(version2()), rows: SERIES },
] as const;

function comparable(answer: IntakeAnswer): object {
  return answer.kind === "rows" ? copied(answer) : answer;
}

test("decoding in steps equals decoding at once, also of damaged bodies", async () => {
  const [whole, stepped] = [newKernel(0), newKernel(0)];
  const damage = fc.option(fc.tuple(fc.nat(), fc.nat(255)));
  await fc.assert(
    fc.property(
      fc.constantFrom(...BODIES),
      fc.integer({ min: 1, max: 200 }),
      damage,
      (one, step, hit) => {
        const body = Uint8Array.from(one.body);
        if (hit !== null) body[hit[0] % body.length] = hit[1];
        const limits = { ...LIMITS, format: one.format };
        assert.deepEqual(
          comparable(finish(stepped.decodeInSteps("t", body, limits, step))),
          comparable(whole.decode("t", body, limits)),
        );
      },
    ),
    { numRuns: 300 },
  );
});

test("every format pauses, and a kernel that remembers no series gives all labels", () => {
  for (const { format, body, rows } of BODIES) {
    const decode = () => newKernel(0).decodeInSteps("t", body, { ...LIMITS, format }, 20);
    assert.ok([...decode()].length >= SERIES / 2, format);
    const answer = finish(decode());
    assert.ok(answer.kind === "rows" && answer.labels !== undefined);
    assert.equal(new Set(answer.labels.offsets).size, rows + 1);
  }
});

import assert from "node:assert/strict";
import test from "node:test";
import * as fc from "fast-check";
import { Xxhash } from "../../src/kernel/host/xxhash.ts";
import { xxhash64 } from "../../src/promql/engine/xxhash64.ts";

test("property: the same as the plain one, whatever the pieces", async () => {
  const hash = new Xxhash();
  await fc.assert(
    fc.property(
      fc.array(fc.uint8Array({ maxLength: 100 }), { maxLength: 100 }),
      fc.integer({ min: 1, max: 0xffffffff }),
      (pieces, modulus) => {
        for (const piece of pieces) hash.bytes(piece, 0, piece.length);
        hash.byte(7);
        const wanted = xxhash64(Buffer.concat([...pieces, Buffer.from([7])]));
        assert.equal(hash.takeModulo(modulus), Number(wanted % BigInt(modulus)));
      },
    ),
  );
});

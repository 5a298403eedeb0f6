/** Compiles src/kernel/assembly. The heads' module is a custom section of the kernel. */
import asc from "assemblyscript/asc";
import { customSection } from "../src/kernel/host/custom-section.ts";
import { DISPATCH_SECTION, HEAD_SECTION } from "../src/kernel/host/module.ts";
import { joinExports } from "./join-exports.ts";
import { UnsignedResults } from "./unsigned-results.ts";

async function compile(entry: string, ...flags: string[]): Promise<Uint8Array> {
  let binary: Uint8Array = new Uint8Array(0);
  const { error } = await asc.main(
    [
      entry,
      "--outFile=module.wasm",
      "-O3",
      "--runtime=stub",
      "--noAssert",
      "--enable=simd",
      "--initialMemory=1",
      // Traps carry no message; without this every `unreachable` imports an abort function.
      "--use=abort=",
      ...flags,
    ],
    {
      stderr: process.stderr,
      transforms: [UnsignedResults as never],
      writeFile: (_name, contents) => void (binary = Buffer.from(contents)),
    },
  );
  if (error) process.exit(1);
  return binary;
}

export async function compileKernel(): Promise<Buffer> {
  const head = joinExports(await compile("src/kernel/assembly/head/index.ts"));
  return Buffer.concat([
    await compile("src/kernel/assembly/index.ts", "--use=REPORTS_GROWTH=1"),
    customSection(HEAD_SECTION, head.binary),
    customSection(DISPATCH_SECTION, Buffer.from(JSON.stringify(head.dispatch))),
  ]);
}

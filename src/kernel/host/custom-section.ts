/** Named bytes that the build appends to a WebAssembly module. */
import { ByteWriter } from "../../base/byte-writer.ts";

export function customSection(name: string, content: Uint8Array): Buffer {
  const body = Buffer.concat([withLength(Buffer.from(name)), content]);
  return Buffer.concat([Buffer.of(0), withLength(body)]);
}

/** Empty if the module has no such section. */
export function readCustomSection(module: WebAssembly.Module, name: string): Buffer {
  return Buffer.from(WebAssembly.Module.customSections(module, name)[0] ?? new ArrayBuffer(0));
}

function withLength(bytes: Uint8Array): Uint8Array {
  const writer = new ByteWriter();
  writer.uvarint(bytes.length);
  writer.append(bytes);
  return writer.written;
}

import { ByteReader } from "../../base/byte-reader.ts";
import { decodeText } from "../../base/short-text.ts";
import { ProtocolError } from "./protocol-error.ts";

/** Reads bytes from the network. "incomplete" tells a stream to wait for more. */
export class PacketReader extends ByteReader {
  constructor(bytes: Uint8Array, at = 0) {
    // Sockets and ciphers give Buffers, whose `slice` does not copy.
    super(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength));
    this.at = at;
  }

  fail(message: string): never {
    throw new ProtocolError("malformed", message);
  }

  protected override truncated(message: string): never {
    throw new ProtocolError("incomplete", `at offset ${this.at}: ${message}`);
  }

  bigUint64(): bigint {
    return (BigInt(this.uint32()) << 32n) | BigInt(this.uint32());
  }

  /** What is left, as a view. */
  rest(): Uint8Array {
    return this.take(this.left);
  }

  text(count: number): string {
    const bytes = this.take(count);
    try {
      return decodeText(bytes, 0, count);
    } catch {
      return this.fail("text that is not UTF-8");
    }
  }
}

/** As much of S3 as Muninn needs to serve a bucket, over the files of a folder. Writes stay in memory. */
import { once } from "node:events";
import { readdirSync, statSync } from "node:fs";
import { open } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { delay } from "../../e2e/harness/poll.ts";

const BUCKET = "history";
const BLOCK_DATA = /\/(?:index|chunks\/\d+)$/;

interface StoredObject {
  readonly sizeBytes: number;
  readonly modified: Date;
  readonly etag: string;
  read(from: number, to: number): Promise<Uint8Array>;
}

interface Reply {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string | number>>;
  readonly body?: Uint8Array | string;
}

export class S3Mock implements AsyncDisposable {
  /** Before each response. */
  latencyMs = 0;
  /** Reads of indexes and chunks. Background work reads neither. */
  readonly reads = { requests: 0, bytes: 0 };
  readonly #objects = new Map<string, StoredObject>();
  readonly #server = createServer((request, response) => void this.#serve(request, response));
  #writes = 0;

  static async start(folder: string): Promise<S3Mock> {
    const mock = new S3Mock();
    for (const key of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
      const path = join(folder, key);
      const stats = statSync(path);
      if (!stats.isFile()) continue;
      const read = async (from: number, to: number): Promise<Uint8Array> => {
        await using file = await open(path);
        return (await file.read(Buffer.allocUnsafe(to - from), 0, to - from, from)).buffer;
      };
      mock.#objects.set(key, { sizeBytes: stats.size, modified: stats.mtime, etag: '"0"', read });
    }
    mock.#server.keepAliveTimeout = 0;
    await once(mock.#server.listen(0, "127.0.0.1"), "listening");
    return mock;
  }

  get flags(): string[] {
    return [
      "-blocks-storage.backend=s3",
      `-blocks-storage.s3.endpoint=127.0.0.1:${(this.#server.address() as AddressInfo).port}`,
      "-blocks-storage.s3.insecure=true",
      `-blocks-storage.s3.bucket-name=${BUCKET}`,
      "-blocks-storage.s3.region=mock",
      "-blocks-storage.s3.access-key-id=mock",
      "-blocks-storage.s3.secret-access-key=mock",
    ];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await this.#server[Symbol.asyncDispose]();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const waited = this.latencyMs > 0 ? delay(this.latencyMs) : undefined;
    const reply = await this.#reply(request).catch(() => failure(500, "InternalError"));
    await waited;
    response.writeHead(reply.status, reply.headers).end(reply.body);
  }

  async #reply(request: IncomingMessage): Promise<Reply> {
    const { pathname, searchParams } = new URL(request.url ?? "", "http://mock");
    const key = decodeURIComponent(pathname.slice(BUCKET.length + 2));
    if (searchParams.has("list-type")) return this.#list(searchParams);
    if (request.method === "PUT") return this.#put(key, request, await buffer(request));
    if (request.method === "DELETE") {
      this.#objects.delete(key);
      return { status: 204 };
    }
    const object = this.#objects.get(key);
    if (object === undefined) return failure(404, "NoSuchKey");
    const { sizeBytes, etag, modified } = object;
    const range = /^bytes=(\d+)-(\d*)$/.exec(request.headers.range ?? "");
    const from = Number(range?.[1] ?? 0);
    const to = Math.min(sizeBytes, Number(range?.[2] || Infinity) + 1);
    if (range !== null && from >= to) return failure(416, "InvalidRange");
    const headers = { etag, "last-modified": modified.toUTCString(), "content-length": to - from };
    const body = request.method === "HEAD" ? new Uint8Array() : await object.read(from, to);
    if (BLOCK_DATA.test(key)) {
      this.reads.requests++;
      this.reads.bytes += body.length;
    }
    if (range === null) return { status: 200, headers, body };
    const part = `bytes ${from}-${to - 1}/${sizeBytes}`;
    return { status: 206, headers: { ...headers, "content-range": part }, body };
  }

  #put(key: string, { headers }: IncomingMessage, body: Uint8Array): Reply {
    const current = this.#objects.get(key)?.etag;
    const isTaken = headers["if-none-match"] === "*" && current !== undefined;
    if (isTaken || (headers["if-match"] ?? current) !== current) {
      return failure(412, "PreconditionFailed");
    }
    const etag = `"${++this.#writes}"`;
    const read = async (from: number, to: number): Promise<Uint8Array> => body.subarray(from, to);
    this.#objects.set(key, { sizeBytes: body.length, modified: new Date(), etag, read });
    return { status: 200, headers: { etag } };
  }

  /** In one page. Muninn's keys need no escaping. */
  #list(parameters: URLSearchParams): Reply {
    const prefix = parameters.get("prefix") ?? "";
    const entries = new Set<string>();
    for (const [key, { sizeBytes, modified }] of this.#objects) {
      if (!key.startsWith(prefix) || key <= (parameters.get("start-after") ?? "")) continue;
      const slash = parameters.has("delimiter") ? key.indexOf("/", prefix.length) : -1;
      const seconds = modified.toISOString().replace(/\.\d+/, "");
      entries.add(
        slash === -1
          ? `<Contents><Key>${key}</Key><Size>${sizeBytes}</Size><LastModified>${seconds}</LastModified></Contents>`
          : `<CommonPrefixes><Prefix>${key.slice(0, slash + 1)}</Prefix></CommonPrefixes>`,
      );
    }
    const page = `<IsTruncated>false</IsTruncated>${[...entries].join("")}`;
    return { status: 200, body: `<ListBucketResult>${page}</ListBucketResult>` };
  }
}

function failure(status: number, code: string): Reply {
  return { status, body: `<Error><Code>${code}</Code></Error>` };
}

/**
 * Writes on a condition: `If-None-Match: *` and `If-Match`. Amazon S3 has had them since 2024, and some servers take the headers and ignore
 * them, which nobody would notice until two writers lose each other's work. The first conditional write therefore tries the server out on an
 * object of its own, beside the one to be written and with the same settings: rights may end at a folder, and a bucket may want encryption. Where it does not keep the condition, the object is looked at before it is written: right unless two write within the
 * same moment, which the log says once.
 */
import type { PutObjectCommandInput } from "@aws-sdk/client-s3";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import type { Bucket } from "../bucket.ts";
import { S3Failure, type S3Requests } from "./requests.ts";

/** How the server wants the etag of If-Match: as HTTP has it, or without quotes (Ceph). "ignored": conditions do nothing there. */
type Dialect = "quoted" | "bare" | "ignored";

/** Metadata that tells a write from others, also from those of the same content. */
const MARK = "muninn-write";

/** A whole write of an object, with storage class and encryption. */
export type InputOf = (key: string, body: Uint8Array) => PutObjectCommandInput;

type Condition = Pick<PutObjectCommandInput, "IfMatch" | "IfNoneMatch">;

export class ConditionalWrites {
  readonly #name: string;
  readonly #inputOf: InputOf;
  readonly #requests: S3Requests;
  readonly #logger: Logger;
  readonly #random: Random;
  #dialect: Promise<Dialect> | undefined;

  constructor(
    name: string,
    inputOf: InputOf,
    requests: S3Requests,
    { logger, random }: { readonly logger: Logger; readonly random: Random },
  ) {
    this.#name = name;
    this.#inputOf = inputOf;
    this.#requests = requests;
    this.#logger = logger;
    this.#random = random;
  }

  async put(
    bucket: Bucket,
    key: string,
    body: Uint8Array,
    etag: string | undefined,
  ): Promise<boolean> {
    this.#dialect ??= this.#tryOut(bucket, key);
    const dialect = await this.#dialect.catch((error: unknown) => {
      this.#dialect = undefined;
      throw error;
    });
    const input = this.#inputOf(key, body);
    if (dialect === "ignored") {
      if ((await bucket.attributes(key))?.etag !== etag) return false;
      await this.#put(input, {});
      return true;
    }
    return await this.#isWritten(input, conditionOf(etag, dialect));
  }

  async #isWritten(input: PutObjectCommandInput, condition: Condition): Promise<boolean> {
    const mark = `${this.#random.uint32().toString(16)}-${this.#random.uint32().toString(16)}`;
    const marked = { ...input, Metadata: { [MARK]: mark } };
    const outcome = await this.#put(marked, condition);
    if (outcome.isWritten || outcome.attempts === 1) return outcome.isWritten;
    // An earlier attempt may have written it, and only its answer was lost.
    return (await this.#markOf(marked)) === mark;
  }

  async #markOf({ Bucket, Key }: PutObjectCommandInput): Promise<string | undefined> {
    try {
      const head = await this.#requests.send(`checking ${Key}`, undefined, ({ sdk, client }) =>
        client.send(new sdk.HeadObjectCommand({ Bucket, Key })),
      );
      return head.Metadata?.[MARK];
    } catch (error) {
      if (error instanceof S3Failure && error.kind === "missing") return undefined;
      throw error;
    }
  }

  async #put(
    input: PutObjectCommandInput,
    condition: Condition,
  ): Promise<{ readonly isWritten: boolean; readonly attempts: number }> {
    let attempts = 0;
    try {
      await this.#requests.send(
        `writing ${input.Key ?? ""}`,
        undefined,
        async ({ sdk, client, attempt }) => {
          attempts = attempt;
          await client.send(new sdk.PutObjectCommand({ ...input, ...condition }));
        },
      );
      return { isWritten: true, attempts };
    } catch (error) {
      // If-Match on an object that is gone.
      const isAnswer =
        error instanceof S3Failure && (error.kind === "precondition" || error.kind === "missing");
      if (isAnswer) return { isWritten: false, attempts };
      throw error;
    }
  }

  async #tryOut(bucket: Bucket, besideKey: string): Promise<Dialect> {
    const key = `${besideKey}~conditional-writes-${this.#random.uint32().toString(16)}`;
    const probe = this.#inputOf(key, Buffer.from("May be deleted.\n"));
    const isWritten = (condition: Condition) => this.#isWritten(probe, condition);
    try {
      await this.#put(probe, {});
      const etag = (await bucket.attributes(key))?.etag;
      const wrong = { IfMatch: '"00000000000000000000000000000000"' };
      if (!(await isWritten({ IfNoneMatch: "*" })) && !(await isWritten(wrong))) {
        if (await isWritten(conditionOf(etag, "quoted"))) return "quoted";
        if (await isWritten(conditionOf(etag, "bare"))) return "bare";
      }
    } catch (error) {
      if (!(error instanceof S3Failure) || error.kind !== "not-implemented") throw error;
    } finally {
      // A sidecar may have no right to delete.
      await bucket.delete(key).catch(() => undefined);
    }
    this.#logger.warn(
      { bucket: this.#name },
      `${this.#name} does not support conditional writes: concurrent writes to the same object may lose an update`,
    );
    return "ignored";
  }
}

function conditionOf(etag: string | undefined, dialect: "quoted" | "bare"): Condition {
  if (etag === undefined) return { IfNoneMatch: "*" };
  return { IfMatch: dialect === "quoted" ? etag : etag.replaceAll('"', "") };
}

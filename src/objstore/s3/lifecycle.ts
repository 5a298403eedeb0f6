/** The lifecycle rules of an S3 bucket, by which the server itself moves and deletes objects as they grow old. */
import type { LifecycleRule } from "@aws-sdk/client-s3";
import { endpointUrl, type S3Options } from "./options.ts";
import { S3Failure, S3Requests } from "./requests.ts";
import { S3_RETRIES, type S3BucketDeps } from "./s3-bucket.ts";

export class S3Lifecycle {
  readonly #requests: S3Requests;
  readonly #bucketName: string;

  constructor(options: S3Options, deps: S3BucketDeps) {
    const name = `s3 bucket "${options.bucketName}" at ${endpointUrl(options, deps.env)}`;
    this.#bucketName = options.bucketName;
    this.#requests = new S3Requests(name, options, deps, { ...deps, options: S3_RETRIES });
  }

  async read(): Promise<readonly LifecycleRule[]> {
    const place = { Bucket: this.#bucketName };
    try {
      const { Rules = [] } = await this.#requests.send(
        "reading its lifecycle rules, which needs s3:GetLifecycleConfiguration",
        undefined,
        ({ sdk, client }) => client.send(new sdk.GetBucketLifecycleConfigurationCommand(place)),
      );
      return Rules;
    } catch (error) {
      // It never had any.
      if (error instanceof S3Failure && error.kind === "missing") return [];
      throw error;
    }
  }

  /** In place of all that it had. */
  async write(rules: readonly LifecycleRule[]): Promise<void> {
    const input = { Bucket: this.#bucketName, LifecycleConfiguration: { Rules: [...rules] } };
    await this.#requests.send(
      "writing its lifecycle rules, which needs s3:PutLifecycleConfiguration",
      undefined,
      ({ sdk, client }) => client.send(new sdk.PutBucketLifecycleConfigurationCommand(input)),
    );
  }

  async close(): Promise<void> {
    await this.#requests.close();
  }
}

import type { Environment, HttpOptions } from "../http-options.ts";

export interface S3Options {
  /** For messages: the section of the configuration with these options, if not `blocks_storage`. */
  readonly section?: string | undefined;
  /** Host or host:port; with http:// or https:// in front, that counts. Empty: Amazon's for the region. */
  readonly endpoint: string;
  /** Empty: see `regionOf`; the server may then name another. */
  readonly region: string;
  readonly bucketName: string;
  /** Empty: from the environment, the shared AWS files, a web identity or the role of the instance, as the AWS SDK finds them. */
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly insecure: boolean;
  /** Where the bucket's name stands: in the path or in the host. "auto": in the host at Amazon, else in the path. */
  readonly bucketLookupType: "auto" | "path" | "virtual-hosted";
  /** Empty: the bucket's default. */
  readonly storageClass: string;
  /** 0: 16 MiB, or more for objects that would have over 10,000 parts. */
  readonly partSizeBytes: number;
  /** An MD5 of each body, whatever `checksumOf` would choose. */
  readonly sendContentMd5: boolean;
  readonly http: HttpOptions;
  /** How an object is to be encrypted by the server. Undefined: as the bucket says. */
  readonly encryptionOf: (key: string) => S3Encryption | undefined;
}

export interface S3Encryption {
  readonly type: "SSE-S3" | "SSE-KMS";
  /** Empty: the account's own key for S3. */
  readonly kmsKeyId: string;
  /** JSON, or empty. */
  readonly kmsEncryptionContext: string;
}

/** Amazon's global host serves only some regions, and a new bucket only after a day, so the region's own is used. */
export function endpointUrl(options: S3Options, env: Environment = {}): string {
  const region = regionOf(options, env);
  const host = `s3.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
  const endpoint = options.endpoint === "" ? host : options.endpoint.replace(GLOBAL_HOST, host);
  const scheme = /^https?:\/\//.test(endpoint) ? "" : options.insecure ? "http://" : "https://";
  return `${scheme}${endpoint}`.replace(/\/+$/, "");
}

const DEFAULT_REGION = "us-east-1";
const GLOBAL_HOST = /(?<=^|\/\/)s3\.amazonaws\.com(?=[:/]|$)/i;

/** Amazon's endpoints name their region: s3.eu-west-1.amazonaws.com, s3.dualstack.eu-west-1.amazonaws.com, s3-eu-west-1.… */
const NAMED_REGION = /(?<=s3[.-](?:dualstack\.|fips\.)?)[a-z]+-[a-z-]+-\d+(?=\.amazonaws\.com)/;

/** The endpoint goes before `AWS_REGION`, which in a pod names the cluster's region and not the bucket's. */
export function regionOf({ endpoint, region }: S3Options, env: Environment = {}): string {
  const named = NAMED_REGION.exec(endpoint)?.[0];
  return region || named || env["AWS_REGION"] || env["AWS_DEFAULT_REGION"] || DEFAULT_REGION;
}

/** For a bucket that turns out to be in this region. Amazon serves it only at that region's endpoint. */
export function inRegion(options: S3Options, region: string): S3Options {
  const endpoint = options.endpoint
    .replace(GLOBAL_HOST, `s3.${DEFAULT_REGION}.amazonaws.com`)
    .replace(NAMED_REGION, region)
    .replace(`s3-${region}.amazonaws.com`, `s3.${region}.amazonaws.com`);
  return { ...options, region, endpoint };
}

/**
 * For a failed request: how the endpoint may name the bucket a second time. The endpoint is never corrected, because
 * its path may be a gateway's, and its host may begin with the bucket's name by chance.
 */
export function bucketInEndpoint(options: S3Options): string | undefined {
  const url = URL.parse(endpointUrl(options));
  if (url === null) return undefined;
  const prefix = `${options.bucketName}.`;
  const host = url.host.startsWith(prefix) ? url.host.slice(prefix.length) : url.host;
  if (url.pathname === "/" && host === url.host) return undefined;
  return `if blocks_storage.s3.endpoint includes the bucket, write only ${url.protocol}//${host}`;
}

export type Checksum = "crc32" | "md5" | "none";

/**
 * What a body carries beside the SHA-256 of its signature. Some servers refuse Amazon's CRC32
 * headers, and buckets with object lock need one of the two, so other servers get the older MD5.
 */
export function checksumOf(options: S3Options, env: Environment = {}): Checksum {
  if (options.sendContentMd5) return "md5";
  const wish = env["AWS_REQUEST_CHECKSUM_CALCULATION"]?.toLowerCase();
  if (wish === "when_required") return "none";
  return wish === "when_supported" || isAmazon(options.endpoint) ? "crc32" : "md5";
}

function isAmazon(endpoint: string): boolean {
  return endpoint === "" || /\.amazonaws\.com(?:\.cn)?(?::\d+)?\/*$/.test(endpoint);
}

/** A name with dots in the host would not fit the server's certificate. */
export function isPathStyle({ endpoint, bucketLookupType, bucketName }: S3Options): boolean {
  if (bucketLookupType !== "auto") return bucketLookupType === "path";
  return !isAmazon(endpoint) || bucketName.includes(".");
}

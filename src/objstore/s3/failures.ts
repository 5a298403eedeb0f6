/** What an error of the AWS SDK means for us. Codes: https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html */
import { errorMessage } from "../../base/errors.ts";

export type Failure =
  /** No such object. */
  | { readonly kind: "missing" }
  /** A condition of the request (If-Match, If-None-Match) does not hold. */
  | { readonly kind: "precondition" }
  | { readonly kind: "out-of-range" }
  | { readonly kind: "unknown-upload" }
  | { readonly kind: "not-implemented" }
  /** Another try may help. */
  | { readonly kind: "transient" }
  /** An operator has to act; `reason` says on which key. */
  | { readonly kind: "refused"; readonly reason: string };

const KEYS = "blocks_storage.s3";

/** By code; where a response has no body (HEAD), the SDK gives the status in place of it. */
const REASONS: ReadonlyMap<string, string> = new Map([
  ["NoSuchBucket", `the bucket does not exist; check ${KEYS}.bucket_name, or create it`],
  ["InvalidBucketName", `invalid bucket name; check ${KEYS}.bucket_name`],
  ["InvalidAccessKeyId", `unknown access key; check ${KEYS}.access_key_id`],
  [
    "SignatureDoesNotMatch",
    `the secret does not match the access key; check ${KEYS}.secret_access_key`,
  ],
  [
    "AccessDenied",
    `access is denied; the owner of ${KEYS}.access_key_id (or of the instance's role) needs s3:ListBucket, s3:GetObject, s3:PutObject, s3:DeleteObject and s3:AbortMultipartUpload on the bucket`,
  ],
  ["PermanentRedirect", `the bucket is in another region; check ${KEYS}.region`],
  ["AuthorizationHeaderMalformed", `wrong region; check ${KEYS}.region`],
  [
    "CredentialsProviderError",
    `there are no credentials; set ${KEYS}.access_key_id and ${KEYS}.secret_access_key, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the instance a role`,
  ],
  [
    "ERR_INVALID_CHAR",
    "a header has a line break in it; check AWS_ACCESS_KEY_ID and AWS_SESSION_TOKEN",
  ],
  ["ERR_PROXY_INVALID_CONFIG", "HTTPS_PROXY or HTTP_PROXY is not an http:// or https:// URL"],
  [
    "EPROTO",
    `the server does not speak TLS on that port; check ${KEYS}.endpoint and ${KEYS}.insecure`,
  ],
]);

const ALIASES: ReadonlyMap<string, string> = new Map([
  ["Forbidden", "AccessDenied"],
  ["403", "AccessDenied"],
  ["AllAccessDisabled", "AccessDenied"],
  ["InvalidSecurity", "AccessDenied"],
]);

/** Refusals that are over by themselves: a body that was damaged on its way, a clock or a token that the SDK corrects after the answer. */
const TRANSIENT: ReadonlySet<string> = new Set([
  "BadDigest",
  "ConditionalRequestConflict",
  "ExpiredToken",
  "IncompleteBody",
  "OperationAborted",
  "RequestTimeTooSkewed",
  "RequestTimeout",
  "SlowDown",
  "Throttling",
  "ThrottlingException",
  "TooManyRequests",
  "XAmzContentSHA256Mismatch",
]);

/** What has many codes, or one that others have too. Looked for in code and text, before REASONS; the text goes with the reason. */
const REASONS_BY_TEXT: readonly (readonly [RegExp, string])[] = [
  [
    /\bKMS\.|\bXMinioKMS|\bkms:[A-Z]|kms-keyid|KMS managed key/,
    `the encryption key cannot be used; check ${KEYS}.sse.kms_key_id, or the tenant's limit s3_sse_kms_key_id, and grant kms:GenerateDataKey and kms:Decrypt on it`,
  ],
  [
    /\bsts:Assume/,
    "this process cannot assume the role in AWS_ROLE_ARN; check the role's trust policy",
  ],
  [
    /\b(?:ENOENT|EACCES)\b/,
    `a file cannot be read; check ${KEYS}.http.tls_ca_path, the other TLS paths and AWS_WEB_IDENTITY_TOKEN_FILE`,
  ],
];

export function failureOf(error: unknown): Failure {
  const { name, code, status } = factsOf(error);
  if (name === "NoSuchUpload") return { kind: "unknown-upload" };
  if (name === "NotImplemented" || status === 501) return { kind: "not-implemented" };
  if (TRANSIENT.has(name)) return { kind: "transient" };
  const text = errorMessage(error);
  const isServers = status !== undefined && status >= 500;
  const known = REASONS_BY_TEXT.find(([pattern]) => pattern.test(`${name} ${code} ${text}`));
  if (known !== undefined && !isServers) {
    return { kind: "refused", reason: `${known[1]} (${text})` };
  }
  for (const word of [name, code]) {
    const reason = REASONS.get(ALIASES.get(word) ?? word);
    if (reason !== undefined) return { kind: "refused", reason };
  }
  if (/CERT|^ERR_TLS|^DEPTH_ZERO|^UNABLE_TO/.test(code)) {
    const reason = `the server's certificate is not accepted (${text}); check ${KEYS}.http.tls_ca_path`;
    return { kind: "refused", reason };
  }
  if (status === 404) return { kind: "missing" };
  if (status === 412) return { kind: "precondition" };
  if (status === 416) return { kind: "out-of-range" };
  // Without a status it is the network's.
  if (status === undefined || status < 300 || status >= 500 || status === 408 || status === 429) {
    return { kind: "transient" };
  }
  return { kind: "refused", reason: `${name}: ${text}` };
}

/** The bucket's region, if the server names it in a refusal. An answer to HEAD has only the header. */
export function regionNamedIn(error: unknown): string | undefined {
  const { Region, $response } = (error ?? {}) as {
    readonly Region?: unknown;
    readonly $response?: { readonly headers?: Readonly<Record<string, string>> };
  };
  if (![301, 307, 400, 403].includes(factsOf(error).status ?? 0)) return undefined;
  const named = [
    $response?.headers?.["x-amz-bucket-region"],
    Region,
    /region.*expecting '([^']+)'/.exec(errorMessage(error))?.[1],
  ];
  return named.find((one): one is string => typeof one === "string" && /^[\w-]{1,63}$/.test(one));
}

/** What the SDK puts in place of a message that the server did not send. */
const NO_TEXT = "UnknownError";

/** For messages: the SDK's text is often only the code, or nothing. */
export function failureText(error: unknown): string {
  const { name, code, status } = factsOf(error);
  const { errors } = (error ?? {}) as { errors?: readonly unknown[] };
  // Of a host with several addresses, what the first of them said.
  const text = errorMessage(errors?.[0] ?? error);
  if (name === "RequestTimeTooSkewed") {
    return "the clock of this machine differs too much from the server's; synchronize it with NTP";
  }
  const details = [status === undefined ? code : `${status} ${name}`.trim(), text].filter(
    (part, index, all) =>
      part !== "" &&
      part !== NO_TEXT &&
      !all.slice(0, index).some((before) => before.includes(part)),
  );
  return details.join(": ");
}

function factsOf(error: unknown): { name: string; code: string; status: number | undefined } {
  const known = (error ?? {}) as {
    readonly name?: unknown;
    readonly code?: unknown;
    readonly Code?: unknown;
    readonly $metadata?: { readonly httpStatusCode?: number };
    readonly $response?: { readonly statusCode?: number };
  };
  const name = typeof known.Code === "string" ? known.Code : known.name;
  return {
    name: typeof name === "string" ? name : "",
    code: typeof known.code === "string" ? known.code : "",
    status: known.$metadata?.httpStatusCode ?? known.$response?.statusCode,
  };
}

/**
 * The bucket. Mimir lets several stores (blocks, rules) inherit from `common.storage`; here `blocks_storage` is the one that
 * inherits, and the order is Mimir's: common in the file, own in the file, common flag, own flag; the last one set wins.
 */
import { bool, choice, duration, int, path, secret, size, text } from "../option.ts";

const common = (key: string) => ({
  yaml: `blocks_storage.${key}`,
  inherits: `common.storage.${key}`,
  scope: "cluster" as const,
});

const http = (key: string) => ({ ...common(`s3.http.${key}`), scope: "process" as const });

export const storageOptions = {
  backend: choice(["filesystem", "s3"], {
    ...common("backend"),
    default: "filesystem",
    doc: "Where blocks are kept: a directory, or an S3 bucket.",
  }),
  s3: {
    endpoint: text({
      ...common("s3.endpoint"),
      default: "",
      doc: "Host, or host:port, of the S3 service: `s3.eu-west-1.amazonaws.com`, `minio:9000`.",
    }),
    region: text({
      ...common("s3.region"),
      default: "",
      doc: "Region. Empty: the one that the endpoint or `AWS_REGION` names, until the server names another.",
    }),
    bucketName: text({ ...common("s3.bucket_name"), default: "", doc: "Name of the bucket." }),
    bucketLookupType: choice(["auto", "path", "virtual-hosted"], {
      ...common("s3.bucket_lookup_type"),
      default: "auto",
      doc: "Where the name of the bucket stands in requests. `auto`: in the host at Amazon, in the path elsewhere.",
    }),
    accessKeyId: secret({
      ...common("s3.access_key_id"),
      default: "",
      doc: "Access key. Empty: the AWS SDK looks for credentials, in `AWS_ACCESS_KEY_ID` and its neighbours, the shared AWS files, a web identity, and the role of the container or instance.",
    }),
    secretAccessKey: secret({
      ...common("s3.secret_access_key"),
      default: "",
      doc: "Secret of the access key.",
    }),
    nativeAwsAuthEnabled: bool({
      ...common("s3.native_aws_auth_enabled"),
      default: false,
      doc: "Let the AWS SDK look for credentials also if an access key is set here.",
    }),
    storageClass: text({
      ...common("s3.storage_class"),
      default: "",
      doc: "Storage class of new objects. Empty: the default of the bucket. Archive classes that have to be restored before reading do not work.",
    }),
    partSizeBytes: size({
      ...common("s3.part_size"),
      default: "0",
      doc: "Size of the parts in which large objects are sent; three are in memory for each upload. At least 5MiB; 0 is 16MiB.",
    }),
    sendContentMd5: bool({
      ...common("s3.send_content_md5"),
      default: false,
      doc: "Always send an MD5 of each body, and no CRC32; see [object-storage.md](object-storage.md#checksums).",
    }),
    sse: {
      type: choice(["", "SSE-KMS", "SSE-S3"], {
        ...common("s3.sse.type"),
        default: "",
        doc: "Encryption of new objects by the server. Empty: as the bucket says.",
      }),
      kmsKeyId: text({
        ...common("s3.sse.kms_key_id"),
        default: "",
        doc: "Key for SSE-KMS. Empty: the account's own for S3.",
      }),
      kmsEncryptionContext: text({
        ...common("s3.sse.kms_encryption_context"),
        default: "",
        doc: "Context for SSE-KMS, as JSON.",
      }),
    },
    http: {
      idleConnTimeoutMs: duration({
        ...http("idle_conn_timeout"),
        default: "90s",
        doc: "How long a connection is kept that has nothing to do.",
      }),
      responseHeaderTimeoutMs: duration({
        ...http("response_header_timeout"),
        default: "30s",
        min: 1,
        doc: "How long a connection may be silent while a request is under way. Then the request is repeated.",
      }),
      dialTimeoutMs: duration({
        ...http("tls_handshake_timeout"),
        default: "10s",
        min: 1,
        doc: "How long making a connection may take.",
      }),
      maxConnectionsPerHost: int({
        ...http("max_connections_per_host"),
        default: 100,
        doc: "Connections at once; further requests wait. 0 is no limit.",
      }),
      insecureSkipVerify: bool({
        ...http("insecure_skip_verify"),
        default: false,
        doc: "Do not check the server's certificate.",
      }),
      tlsCaPath: path({
        ...http("tls_ca_path"),
        default: "",
        doc: "Certificates (PEM) of the authorities that may sign the server's. Empty: the usual ones.",
      }),
      tlsCertPath: path({
        ...http("tls_cert_path"),
        default: "",
        doc: "Certificate (PEM) to show to the server.",
      }),
      tlsKeyPath: path({ ...http("tls_key_path"), default: "", doc: "Its key (PEM)." }),
      tlsServerName: text({
        ...http("tls_server_name"),
        default: "",
        doc: "Name that the server's certificate must have. Empty: the host of the endpoint.",
      }),
    },
    insecure: bool({
      ...common("s3.insecure"),
      default: false,
      doc: "Use http in place of https.",
    }),
  },
  filesystem: {
    dir: path({
      ...common("filesystem.dir"),
      default: "",
      underDataDir: "blocks",
      doc: "Directory of the bucket when the backend is `filesystem`.",
    }),
  },
  storagePrefix: text({
    ...common("storage_prefix"),
    default: "",
    matches: /^[A-Za-z0-9]*$/,
    say: "is not a storage prefix (letters and digits)",
    doc: "Path in the bucket in front of everything.",
  }),
};

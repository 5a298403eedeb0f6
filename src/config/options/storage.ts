/**
 * The bucket. Mimir lets several stores (blocks, rules) inherit from `common.storage`; rule storage does so through
 * ruler-settings.ts. The order is Mimir's: common in the file, own in the file, common flag, own flag; the last one set wins.
 */
import {
  bool,
  choice,
  duration,
  flagOfPath,
  int,
  type Option,
  path,
  secret,
  size,
  text,
  trimmed,
} from "../../base/options/option.ts";

const common = (key: string) => ({
  yaml: `blocks_storage.${key}`,
  inherits: `common.storage.${key}`,
  scope: "cluster" as const,
});

function httpOptions(backend: string) {
  const http = (key: string) => ({
    ...common(`${backend}.http.${key}`),
    scope: "process" as const,
  });
  return {
    idleConnTimeoutMs: duration({
      ...http("idle_conn_timeout"),
      default: "90s",
      doc: "How long an idle connection stays open.",
    }),
    responseHeaderTimeoutMs: duration({
      ...http("response_header_timeout"),
      default: "30s",
      min: 1,
      doc: "How long a connection may be inactive while a request is in flight. The request is then retried.",
    }),
    dialTimeoutMs: duration({
      ...http("tls_handshake_timeout"),
      default: "10s",
      min: 1,
      doc: "Connection timeout.",
    }),
    maxConnectionsPerHost: int({
      ...http("max_connections_per_host"),
      default: 100,
      doc: "Maximum concurrent connections; further requests wait. 0 means no limit.",
    }),
    insecureSkipVerify: bool({
      ...http("insecure_skip_verify"),
      default: false,
      doc: "Skip verification of the server's certificate.",
    }),
    tlsCaPath: path({
      ...http("tls_ca_path"),
      default: "",
      doc: "CA certificates (PEM) for verifying the server. Empty: the default CAs.",
    }),
    tlsCertPath: path({
      ...http("tls_cert_path"),
      default: "",
      doc: "Client certificate (PEM).",
    }),
    tlsKeyPath: path({ ...http("tls_key_path"), default: "", doc: "Client key (PEM)." }),
    tlsServerName: text({
      ...http("tls_server_name"),
      default: "",
      doc: "Name expected in the server's certificate. Empty: the host of the endpoint.",
    }),
  };
}

export const storageOptions = {
  backend: choice(["filesystem", "s3", "azure", "gcs"], {
    ...common("backend"),
    default: "filesystem",
    doc: "Storage backend for blocks: a directory, S3, Azure Blob Storage or Google Cloud Storage.",
  }),
  s3: {
    endpoint: text({
      ...common("s3.endpoint"),
      default: "",
      doc: "Host, or host:port, of the S3 service: `s3.eu-west-1.amazonaws.com`, `minio:9000`.",
    }),
    region: trimmed(
      text({
        ...common("s3.region"),
        default: "",
        doc: "Region. Empty: the one that the endpoint or `AWS_REGION` specifies, until the server reports another.",
      }),
    ),
    bucketName: trimmed(
      text({ ...common("s3.bucket_name"), default: "", doc: "Name of the bucket." }),
    ),
    bucketLookupType: choice(["auto", "path", "virtual-hosted"], {
      ...common("s3.bucket_lookup_type"),
      default: "auto",
      doc: "Bucket addressing style. `auto`: virtual-hosted style for Amazon S3, path style elsewhere.",
    }),
    accessKeyId: trimmed(
      secret({
        ...common("s3.access_key_id"),
        default: "",
        doc: "Access key. Empty: the AWS SDK looks for credentials, in `AWS_ACCESS_KEY_ID` and related variables, the shared AWS files, a web identity, and the role of the container or instance.",
      }),
    ),
    secretAccessKey: trimmed(
      secret({
        ...common("s3.secret_access_key"),
        default: "",
        doc: "Secret access key.",
      }),
    ),
    nativeAwsAuthEnabled: bool({
      ...common("s3.native_aws_auth_enabled"),
      default: false,
      doc: "Use the AWS SDK's credential chain even if an access key is set here.",
    }),
    storageClass: text({
      ...common("s3.storage_class"),
      default: "",
      doc: "Storage class of new objects. Empty: the default of the bucket. Archive classes that have to be restored before reading do not work.",
    }),
    partSizeBytes: size({
      ...common("s3.part_size"),
      default: "0",
      doc: "Part size for multipart uploads; three are in memory for each upload. At least 5MiB; 0 is 16MiB.",
    }),
    sendContentMd5: bool({
      ...common("s3.send_content_md5"),
      default: false,
      doc: "Always send an MD5 of each body, and no CRC32; see [object-storage.md](../operate/object-storage.md#checksums).",
    }),
    sse: {
      type: choice(["", "SSE-KMS", "SSE-S3"], {
        ...common("s3.sse.type"),
        default: "",
        doc: "Server-side encryption of new objects. Empty: the bucket's default.",
      }),
      kmsKeyId: text({
        ...common("s3.sse.kms_key_id"),
        default: "",
        doc: "KMS key ID for SSE-KMS. Empty: the account's default S3 key.",
      }),
      kmsEncryptionContext: text({
        ...common("s3.sse.kms_encryption_context"),
        default: "",
        doc: "Encryption context for SSE-KMS, as JSON.",
      }),
    },
    http: httpOptions("s3"),
    insecure: bool({
      ...common("s3.insecure"),
      default: false,
      doc: "Use http instead of https.",
    }),
  },
  azure: {
    accountName: trimmed(
      text({
        ...common("azure.account_name"),
        default: "",
        doc: "Name of the storage account.",
      }),
    ),
    accountKey: secret({
      ...common("azure.account_key"),
      default: "",
      doc: "Key of the storage account. Empty: a managed or workload identity; see [object-storage.md](../operate/object-storage.md#azure-blob-storage).",
    }),
    connectionString: secret({
      ...common("azure.connection_string"),
      default: "",
      doc: "Connection string with an account key or a shared access signature. It replaces `account_name`, `account_key` and `endpoint_suffix`.",
    }),
    containerName: trimmed(
      text({
        ...common("azure.container_name"),
        default: "",
        doc: "Name of the container, which must exist.",
      }),
    ),
    endpointSuffix: text({
      ...common("azure.endpoint_suffix"),
      default: "",
      doc: "Host of the service without the account name. Empty: `blob.core.windows.net`.",
    }),
    userAssignedId: text({
      ...common("azure.user_assigned_id"),
      default: "",
      doc: "Client ID of a user-assigned managed identity.",
    }),
    maxRetries: int({
      ...common("azure.max_retries"),
      scope: "process",
      default: 6,
      doc: "Retries of a failed request. 0 means the default.",
    }),
    http: httpOptions("azure"),
  },
  gcs: {
    bucketName: trimmed(
      text({
        ...common("gcs.bucket_name"),
        default: "",
        doc: "Name of the bucket, which must exist.",
      }),
    ),
    serviceAccount: secret({
      ...common("gcs.service_account"),
      default: "",
      doc: "Service account key: the JSON itself, not a path. Empty: Application Default Credentials, such as a workload identity.",
    }),
    endpoint: text({
      ...common("gcs.endpoint"),
      default: "https://storage.googleapis.com",
      doc: "URL of the service, for a regional or Private Service Connect endpoint.",
    }),
    maxRetries: int({
      ...common("gcs.max_retries"),
      scope: "process",
      default: 7,
      doc: "Attempts of a request, including the first. 0 means the default.",
    }),
    http: httpOptions("gcs"),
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
    doc: "Prefix for all objects in the bucket.",
  }),
};

/** The same options under `ruler_storage`. */
function forRules<Table extends object>(table: Table): Table {
  const entries = Object.entries(table).map(([name, entry]: [string, object]) => {
    if (!("kind" in entry)) return [name, forRules(entry)];
    const option = entry as Option;
    const yaml = option.yaml.replace("blocks_storage.", "ruler_storage.");
    const doc = `As \`${option.yaml}\`.`;
    return [name, { ...option, yaml, flag: flagOfPath(yaml), inherits: undefined, doc }];
  });
  return Object.fromEntries(entries) as Table;
}

export const rulerStorageOptions = {
  backend: choice(["filesystem", "s3", "azure", "gcs", "local"], {
    yaml: "ruler_storage.backend",
    default: "filesystem",
    scope: "cluster",
    doc: "Where rule groups are stored. `local` reads Prometheus rule files. With no directory or bucket name here or in `common.storage`, they are stored in the bucket of the blocks.",
  }),
  ...forRules({
    s3: storageOptions.s3,
    azure: storageOptions.azure,
    gcs: storageOptions.gcs,
    storagePrefix: storageOptions.storagePrefix,
  }),
  filesystem: {
    dir: path({
      yaml: "ruler_storage.filesystem.dir",
      default: "",
      scope: "cluster",
      doc: "Directory of the bucket when the backend is `filesystem`. All rulers must share it.",
    }),
  },
  local: {
    directory: path({
      yaml: "ruler_storage.local.directory",
      default: "",
      doc: "Directory of the `local` backend, with rule files at `<tenant>/<namespace>`. All rulers need the same files.",
    }),
  },
};

/** A cache: in the memory of the process, or in a Redis or Memcached that all processes share. */
import {
  bool,
  choice,
  duration,
  flagOfPath,
  int,
  list,
  path,
  secret,
  size,
  text,
} from "../option.ts";

export interface CacheTexts {
  readonly what: string;
  readonly sizeMax: string;
  /** What flags begin with in place of the YAML path. */
  readonly flag?: string;
}

type Place = (name: string) => { readonly yaml: string; readonly flag: string };

/** `yaml`: the place of the block that describes the cache. */
export function cacheOptions(yaml: string, { what, sizeMax, flag = yaml }: CacheTexts) {
  const at: Place = (name) => ({ yaml: `${yaml}.${name}`, flag: flagOfPath(`${flag}.${name}`) });
  return {
    backend: choice(["inmemory", "redis", "memcached", ""], {
      ...at("backend"),
      default: "inmemory",
      doc: `Where ${what} are cached: \`inmemory\` (or empty) is this process, \`redis\` and \`memcached\` are shared by all of them.`,
    }),
    inmemorySizeMaxBytes: size({
      ...at("inmemory.max_size_bytes"),
      default: sizeMax,
      doc: `Memory for ${what}. 0 keeps none.`,
    }),
    redis: redisOptions((name) => at(`redis.${name}`)),
    memcached: memcachedOptions((name) => at(`memcached.${name}`)),
  };
}

function redisOptions(at: Place) {
  return {
    endpoint: text({
      ...at("endpoint"),
      default: "",
      doc: "host:port of a Redis server or Redis Cluster; several with commas: the members of a cluster, or the sentinels if `master_name` is set.",
    }),
    username: text({ ...at("username"), default: "", doc: "User name." }),
    password: secret({ ...at("password"), default: "", doc: "Password." }),
    db: int({ ...at("db"), default: 0, doc: "Number of the database." }),
    masterName: text({
      ...at("master_name"),
      default: "",
      doc: "Name of the master that the sentinels watch. Empty: no sentinels.",
    }),
    sentinelUsername: text({
      ...at("sentinel_username"),
      default: "",
      doc: "User name that goes with `sentinel_password`.",
    }),
    sentinelPassword: secret({
      ...at("sentinel_password"),
      default: "",
      doc: "Password of the sentinels. Empty: sentinels that ask for one get `username` and `password`.",
    }),
    dialTimeoutMs: duration({
      ...at("dial_timeout"),
      default: "5s",
      min: 1,
      doc: "How long making a connection may take. No request waits for it.",
    }),
    readTimeoutMs: duration({
      ...at("read_timeout"),
      default: "200ms",
      min: 1,
      doc: "How long a request waits for an answer before it goes on without the cache. (Mimir's default is 3s.)",
    }),
    maxItemSizeBytes: size({
      ...at("max_item_size"),
      default: "16MiB",
      min: 1024,
      doc: "Larger entries are not kept.",
    }),
    ...tlsOptions(at),
  };
}

function memcachedOptions(at: Place) {
  return {
    addresses: list({
      ...at("addresses"),
      default: [],
      doc: "Memcached servers, over which the keys are spread: `host:port`, `dns+host:port` (every address of the name), `dnssrv+name` or `dnssrvnoa+name` (SRV records). Names are resolved again every 30 s.",
    }),
    timeoutMs: duration({
      ...at("timeout"),
      default: "200ms",
      min: 1,
      doc: "How long a request waits for an answer before it goes on without the cache.",
    }),
    connectTimeoutMs: duration({
      ...at("connect_timeout"),
      default: "200ms",
      min: 1,
      doc: "How long making a connection may take.",
    }),
    maxItemSizeBytes: size({
      ...at("max_item_size"),
      default: "1MiB",
      doc: "Larger entries are not kept. Set it to the servers' `-I`. 0 is no limit but the servers' own.",
    }),
    ...tlsOptions(at),
  };
}

function tlsOptions(at: Place) {
  return {
    tlsEnabled: bool({ ...at("tls_enabled"), default: false, doc: "Connect with TLS." }),
    tlsInsecureSkipVerify: bool({
      ...at("tls_insecure_skip_verify"),
      default: false,
      doc: "Do not check the server's certificate.",
    }),
    tlsCaPath: path({
      ...at("tls_ca_path"),
      default: "",
      doc: "Certificates (PEM) of the authorities that may sign the server's. Empty: the usual ones.",
    }),
    tlsCertPath: path({
      ...at("tls_cert_path"),
      default: "",
      doc: "Certificate (PEM) to show to the server.",
    }),
    tlsKeyPath: path({ ...at("tls_key_path"), default: "", doc: "Its key (PEM)." }),
    tlsServerName: text({
      ...at("tls_server_name"),
      default: "",
      doc: "Name that the server's certificate must have. Empty: the host of the endpoint.",
    }),
  };
}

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
} from "../../base/options/option.ts";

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
      doc: `Where ${what} are cached: \`inmemory\` (or empty) is local to this process, \`redis\` and \`memcached\` are shared by all processes.`,
    }),
    inmemorySizeMaxBytes: size({
      ...at("inmemory.max_size_bytes"),
      default: sizeMax,
      doc: `Memory for caching ${what}. 0 disables the cache. With less than 4 GiB of memory, the default shrinks in proportion.`,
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
      doc: "host:port of a Redis server or Redis Cluster; a comma-separated list names the cluster nodes, or the sentinels if `master_name` is set.",
    }),
    username: text({ ...at("username"), default: "", doc: "User name." }),
    password: secret({ ...at("password"), default: "", doc: "Password." }),
    db: int({ ...at("db"), default: 0, doc: "Database number." }),
    masterName: text({
      ...at("master_name"),
      default: "",
      doc: "Redis Sentinel master name. Empty: Sentinel is not used.",
    }),
    sentinelUsername: text({
      ...at("sentinel_username"),
      default: "",
      doc: "User name for Redis Sentinel, used with `sentinel_password`.",
    }),
    sentinelPassword: secret({
      ...at("sentinel_password"),
      default: "",
      doc: "Password for Redis Sentinel. Empty: sentinels that require one get `username` and `password`.",
    }),
    dialTimeoutMs: duration({
      ...at("dial_timeout"),
      default: "5s",
      min: 1,
      doc: "Connection timeout. Requests do not wait for the connection.",
    }),
    readTimeoutMs: duration({
      ...at("read_timeout"),
      default: "200ms",
      min: 1,
      doc: "Timeout for a cache operation, after which the request continues without the cache. (Mimir's default is 3s.)",
    }),
    maxItemSizeBytes: size({
      ...at("max_item_size"),
      default: "16MiB",
      min: 1024,
      doc: "Maximum size of a cache entry; larger ones are not cached.",
    }),
    ...tlsOptions(at),
  };
}

function memcachedOptions(at: Place) {
  return {
    addresses: list({
      ...at("addresses"),
      default: [],
      doc: "Memcached servers, across which keys are sharded: `host:port`, `dns+host:port` (every address of the name), `dnssrv+name` or `dnssrvnoa+name` (SRV records). Names are resolved again every 30 s.",
    }),
    timeoutMs: duration({
      ...at("timeout"),
      default: "200ms",
      min: 1,
      doc: "Timeout for a cache operation, after which the request continues without the cache.",
    }),
    connectTimeoutMs: duration({
      ...at("connect_timeout"),
      default: "200ms",
      min: 1,
      doc: "Connection timeout.",
    }),
    maxItemSizeBytes: size({
      ...at("max_item_size"),
      default: "1MiB",
      doc: "Maximum size of a cache entry; larger ones are not cached. Set it to the servers' `-I`. 0 is no limit but the servers' own.",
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
      doc: "Skip verification of the server's certificate.",
    }),
    tlsCaPath: path({
      ...at("tls_ca_path"),
      default: "",
      doc: "CA certificates (PEM) for verifying the server. Empty: the default CAs.",
    }),
    tlsCertPath: path({
      ...at("tls_cert_path"),
      default: "",
      doc: "Client certificate (PEM).",
    }),
    tlsKeyPath: path({ ...at("tls_key_path"), default: "", doc: "Client key (PEM)." }),
    tlsServerName: text({
      ...at("tls_server_name"),
      default: "",
      doc: "Name expected in the server's certificate. Empty: the host of the endpoint.",
    }),
  };
}

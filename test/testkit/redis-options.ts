/** How tests reach a real Redis, but for where it is. */
export const REDIS_OPTIONS = {
  masterName: "",
  username: "",
  password: "",
  sentinelUsername: "",
  sentinelPassword: "",
  database: 0,
  connectTimeoutMs: 5_000,
  commandTimeoutMs: 2_000,
};

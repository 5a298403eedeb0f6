/** The secret that the members of a cluster share. */
import { path, secrets } from "../../base/options/option.ts";

/** The entry that stands for no secret. */
export const NO_SECRET = "none";
const SECRET_LENGTH_MIN = 16;

export const clusterOptions = {
  secret: secrets({
    yaml: "cluster.secret",
    default: [],
    scope: "cluster",
    basic: true,
    check: secretProblem,
    doc: "Secret that encrypts and authenticates gossip and RPC, required if their ports listen on other than loopback: up to 4 comma-separated entries of 16 or more characters. The first is used and all are accepted. The entry `none` means no secret, or `memberlist.encryption_keys` and `server.rpc_secret` where those are set.",
  }),
  secretFile: path({
    yaml: "cluster.secret_file",
    default: "",
    basic: true,
    doc: "File with the entries of `cluster.secret`, one on each line; read at the start. Lines that begin with `#` are comments.",
  }),
};

export function secretProblem(entry: string): string | undefined {
  if (entry === NO_SECRET || entry.length >= SECRET_LENGTH_MIN) return undefined;
  return `is neither "${NO_SECRET}" nor at least ${SECRET_LENGTH_MIN} characters long (a comma ends an item): generate a secret with \`openssl rand -base64 32\``;
}

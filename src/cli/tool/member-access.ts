/** How a tool gets into a member that has authentication or TLS. No flag takes a secret: `ps` would show it. */
import { errorMessage } from "../../base/errors.ts";
import { secretMask } from "../../base/url-secrets.ts";
import type { HttpClient } from "../../sys/http-client.ts";
import { CommandError, type CommandMachine } from "../command.ts";
import { readFlagFile } from "./words.ts";

export const ACCESS_FLAGS = {
  "token-file": { type: "string" },
  user: { type: "string" },
  "ca-file": { type: "string" },
  "cert-file": { type: "string" },
  "key-file": { type: "string" },
} as const;

export const ACCESS_HELP = `For members with authentication or TLS:
  --token-file=PATH    a token with the scope admin for all tenants (or MUNINN_TOKEN, the token itself)
  --user=NAME          send it as this user's password (or MUNINN_USER)
  --ca-file=PATH       CA certificate for verifying the members
  --cert-file=PATH, --key-file=PATH   a client certificate`;

export const DEFAULT_URL = "http://localhost:8080";

export function checkedUrl(text: string): string {
  const url = URL.parse(text);
  if (text.includes("@")) {
    throw new CommandError("--url cannot hold credentials; pass --user and --token-file");
  }
  if (url === null || !/^https?:$/.test(url.protocol) || url.search !== "" || url.hash !== "") {
    const shown = text.replace(/(?<=[?#]).*/s, secretMask);
    throw new CommandError(
      `--url=${shown}: write it like ${DEFAULT_URL}: the HTTP address of a member, with its path prefix if it has one`,
    );
  }
  return text.trim();
}

export type AccessValues = { readonly [Name in keyof typeof ACCESS_FLAGS]?: string | undefined };

/** What the names of flags and variables begin with, for a tool that talks to two servers. */
interface Prefixes {
  readonly flag: string;
  readonly variable: string;
}

/** The machine's client, with the credential and the certificates on every request. */
export async function memberClient(
  values: AccessValues,
  machine: Pick<CommandMachine, "env" | "http" | "fileSystem" | "err">,
  prefixes: Prefixes = { flag: "--", variable: "MUNINN_" },
): Promise<HttpClient> {
  const { flag } = prefixes;
  const [fromFile, ca, cert, key] = await Promise.all(
    (["token-file", "ca-file", "cert-file", "key-file"] as const).map(async (name) => {
      const path = values[name];
      return path === undefined ? undefined : await readFlagFile(`${flag}${name}`, path, machine);
    }),
  );
  if ((cert === undefined) !== (key === undefined)) {
    throw new CommandError(`${flag}cert-file and ${flag}key-file must be used together`);
  }
  const warn = (text: string): void => machine.err(`warning: ${text}`);
  const authorization = authorizationOf(values, fromFile, machine.env, warn, prefixes);
  const tls = ca === undefined && cert === undefined ? undefined : { ca, cert, key };
  const pemFiles = [
    ["ca-file", ca],
    ["cert-file", cert],
    ["key-file", key],
  ] as const;
  const notPem = pemFiles.find(([, text]) => text?.includes("-----BEGIN ") === false)?.[0];
  const seen = new Set<string>();
  return {
    async request(request) {
      const { origin, protocol } = new URL(request.url);
      if (!seen.has(origin)) {
        seen.add(origin);
        if (tls !== undefined && protocol === "http:") {
          warn(`certificates have no effect on ${origin}: write https://`);
        }
      }
      try {
        return await machine.http.request({
          ...request,
          ...(authorization && { headers: { ...request.headers, authorization } }),
          ...(tls && { tls }),
        });
      } catch (error) {
        const isTls = protocol === "https:";
        if (isTls && notPem !== undefined) throw new Error(`${flag}${notPem} is not a PEM file`);
        throw withAdvice(error, isTls, flag);
      }
    },
  };
}

function authorizationOf(
  values: AccessValues,
  fromFile: string | undefined,
  env: CommandMachine["env"],
  warn: (text: string) => void,
  { flag, variable }: Prefixes,
): string | undefined {
  const source = fromFile === undefined ? `${variable}TOKEN` : `${flag}token-file`;
  const secret = (fromFile ?? env[`${variable}TOKEN`] ?? "").replace(/\r?\n$/, "");
  const user = (values.user ?? env[`${variable}USER`] ?? "").trim();
  if (secret.trim() === "") {
    if (fromFile !== undefined) warn(`${source} is empty: no credential is sent`);
    else if (user !== "") warn(`the user is not sent without ${flag}token-file or ${source}`);
    return undefined;
  }
  if (user !== "") {
    // A password may end with a space.
    if (/\s$/.test(secret)) warn(`${source}: the password ends with a space or a line break`);
    return `Basic ${Buffer.from(`${user}:${secret}`).toString("base64")}`;
  }
  if (/\p{Cc}/u.test(secret.trim())) {
    throw new CommandError(`${source}: must hold only the token, on one line`);
  }
  return `Bearer ${secret.trim()}`;
}

function withAdvice(error: unknown, isTls: boolean, flag: string): unknown {
  const text = errorMessage(error);
  if (/wrong version number|packet length too long/.test(text)) {
    return new Error("the server does not speak TLS on that port: write http://", { cause: error });
  }
  if (!isTls && /other side closed/.test(text)) {
    return new Error(`${text}; if the port has TLS, write https://`, { cause: error });
  }
  if (/self.signed certificate|unable to (?:verify|get local issuer)/.test(text)) {
    return new Error(`${text}; give the CA's certificate with ${flag}ca-file`, { cause: error });
  }
  return error;
}

/** For a 404 from `url`, which begins with what --url names. */
export function prefixAdvice(url: string): string {
  return /\/prometheus\/(?:prometheus\/|[\w-]+\/ring)/.test(url)
    ? "; give --url without /prometheus"
    : "";
}

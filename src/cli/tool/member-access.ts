/** How a tool gets into a member that has authentication or TLS. No flag takes a secret: `ps` would show it. */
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
  if (url === null || !/^https?:$/.test(url.protocol) || url.search !== "" || url.hash !== "") {
    throw new CommandError(
      `--url=${text}: write it like ${DEFAULT_URL}: the HTTP address of a member, with its path prefix if it has one`,
    );
  }
  return text;
}

export type AccessValues = { readonly [Name in keyof typeof ACCESS_FLAGS]?: string | undefined };

/** The machine's client, with the credential and the certificates on every request. */
export async function memberClient(
  values: AccessValues,
  machine: Pick<CommandMachine, "env" | "http" | "fileSystem">,
): Promise<HttpClient> {
  const [fromFile, ca, cert, key] = await Promise.all(
    (["token-file", "ca-file", "cert-file", "key-file"] as const).map(async (name) => {
      const path = values[name];
      return path === undefined ? undefined : await readFlagFile(`--${name}`, path, machine);
    }),
  );
  if ((cert === undefined) !== (key === undefined)) {
    throw new CommandError("--cert-file and --key-file must be used together");
  }
  const token = (fromFile ?? machine.env["MUNINN_TOKEN"] ?? "").replace(/\r?\n$/, "");
  const user = values.user ?? machine.env["MUNINN_USER"] ?? "";
  const authorization =
    user === "" ? `Bearer ${token}` : `Basic ${Buffer.from(`${user}:${token}`).toString("base64")}`;
  return {
    request: (request) =>
      machine.http.request({
        ...request,
        ...(token === "" ? {} : { headers: { ...request.headers, authorization } }),
        ...(ca === undefined && cert === undefined ? {} : { tls: { ca, cert, key } }),
      }),
  };
}

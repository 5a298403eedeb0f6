/** The flags of an import from a URL, and the server that they name. */
import type { TimeRange } from "../../../../base/time-range.ts";
import { maskUrls } from "../../../../base/url-secrets.ts";
import { CommandError, type CommandMachine } from "../../../command.ts";
import { type AccessValues, memberClient } from "../../member-access.ts";
import { SELECTION_FLAGS, type SelectionValues, selectionOf } from "../../selection.ts";
import type { RemoteSource } from "./day-reader.ts";
import { RemoteRead } from "./remote-read.ts";
import { SourceClient } from "./source-client.ts";
import { VictoriaExport } from "./victoria-export.ts";

export const URL_FLAGS = {
  ...SELECTION_FLAGS,
  "source-tenant": { type: "string" },
  "source-token-file": { type: "string" },
  "source-user": { type: "string" },
  "source-ca-file": { type: "string" },
  "source-cert-file": { type: "string" },
  "source-key-file": { type: "string" },
} as const;

type UrlValues = SelectionValues & {
  readonly [Name in keyof AccessValues as `source-${Name}`]: AccessValues[Name];
};

export interface UrlSource extends RemoteSource {
  readonly range: TimeRange;
  readonly roundsValues: boolean;
}

/** The endpoint that the words name. Undefined: they are directories. */
export function sourceUrlOf(words: readonly string[], values: UrlValues): string | undefined {
  const word = words.find((one) => /^\s*https?:\/\//i.test(one));
  if (word !== undefined && words.length > 1)
    throw new CommandError("name one URL, or directories");
  if (word !== undefined) return endpointOf(word.trim());
  const flag = Object.keys(URL_FLAGS).find((name) => name in values);
  if (flag === undefined) return undefined;
  throw new CommandError(`--${flag} applies only to a URL, which begins with http:// or https://`);
}

export async function openUrlSource(
  url: string,
  tenant: string | undefined,
  values: UrlValues,
  machine: CommandMachine,
): Promise<UrlSource> {
  const access = {
    "token-file": values["source-token-file"],
    user: values["source-user"],
    "ca-file": values["source-ca-file"],
    "cert-file": values["source-cert-file"],
    "key-file": values["source-key-file"],
  };
  const prefixes = { flag: "--source-", variable: "MUNINN_SOURCE_" };
  const client = new SourceClient(url, tenant, await memberClient(access, machine, prefixes));
  const isVictoria = url.endsWith("/export");
  const protocol = isVictoria ? new VictoriaExport(client) : new RemoteRead(client);
  return {
    client,
    protocol,
    roundsValues: isVictoria,
    ...selectionOf(values, machine.clock.nowMs()),
  };
}

function endpointOf(text: string): string {
  const url = URL.parse(text);
  if (url === null || text.includes("@") || url.search !== "" || url.hash !== "") {
    throw new CommandError(
      `${maskUrls(text)}: write the source like http://prometheus:9090/api/v1/read. Credentials go in --source-user and --source-token-file, and a selector in --match`,
    );
  }
  const base = (url.origin + url.pathname).replace(/\/+$/, "");
  if (/\/export\/(?:native|csv)$/.test(base)) return base.replace(/\/\w+$/, "");
  return /\/(?:read|export)$/.test(base) ? base : `${base}/api/v1/read`;
}

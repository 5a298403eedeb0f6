/** The storage account that the settings name. Needs no SDK, so the configuration can be checked without one. */
import type { HttpOptions } from "../http-options.ts";

interface AccountSettings {
  readonly accountName: string;
  readonly accountKey: string;
  readonly connectionString: string;
  readonly endpointSuffix: string;
}

export interface AzureOptions extends AccountSettings {
  /** For messages: "blocks_storage" or "ruler_storage". */
  readonly section: string;
  readonly containerName: string;
  readonly userAssignedId: string;
  readonly maxRetries: number;
  readonly http: HttpOptions;
}

/** With neither `key` nor `signature`, an identity is used. */
export interface Account {
  /** Of the blob service. It holds no secret. */
  readonly url: string;
  readonly name: string;
  readonly key: string;
  /** A shared access signature: the query of every URL. */
  readonly signature: string;
}

/** Never quotes the value, which may be a secret. */
export interface AccountProblem {
  readonly key: string;
  readonly problem: string;
}

const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

export function accountOf(settings: AccountSettings): Account | AccountProblem {
  if (settings.connectionString !== "") return parseConnectionString(settings.connectionString);
  const { accountName: name, endpointSuffix } = settings;
  // A key from a file often ends with a newline.
  const key = settings.accountKey.trim();
  if (!/^[a-z0-9]{3,24}$/.test(name)) {
    const problem =
      "must be 3 to 24 lower-case letters and digits, unless connection_string is set";
    return { key: "account_name", problem };
  }
  if (!BASE64.test(key)) return { key: "account_key", problem: "must be base64" };
  const url = `https://${name}.${endpointSuffix || "blob.core.windows.net"}`;
  if (!/^[\w.:-]*$/.test(endpointSuffix) || !URL.canParse(url)) {
    const problem =
      "must be a host name without a scheme, account or container, such as blob.core.windows.net";
    return { key: "endpoint_suffix", problem };
  }
  return { url, name, key, signature: "" };
}

/** https://learn.microsoft.com/azure/storage/common/storage-configure-connection-string */
function parseConnectionString(text: string): Account | AccountProblem {
  const field = (name: string): string =>
    new RegExp(`(?:^|;)\\s*${name}=([^;]*)`, "i").exec(text)?.[1]?.trim() ?? "";
  const bad = (problem: string): AccountProblem => ({ key: "connection_string", problem });
  const [name, key] = [field("AccountName"), field("AccountKey")];
  const signature = key === "" ? field("SharedAccessSignature").replace(/^\?/, "") : "";
  if (signature === "" && (name === "" || key === "")) {
    return bad("needs AccountName and AccountKey, or SharedAccessSignature");
  }
  if (!BASE64.test(key)) return bad("has an AccountKey that is not base64");
  const scheme = field("DefaultEndpointsProtocol").toLowerCase() || "https";
  const host = `${name}.blob.${field("EndpointSuffix") || "core.windows.net"}`;
  const url = (field("BlobEndpoint") || `${scheme}://${host}`).replace(/\/+$/, "");
  if (!/^https?:\/\/[^.?#@][^?#@]*$/.test(url) || !URL.canParse(url)) {
    return bad(
      "needs an AccountName, or a BlobEndpoint that is an http:// or https:// URL without a query",
    );
  }
  return { url, name, key, signature };
}

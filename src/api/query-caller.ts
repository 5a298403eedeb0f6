/** Who sent a query, as the pages about queries and the log name them. */
import { Buffer } from "node:buffer";
import { hash } from "node:crypto";
import { unescape } from "node:querystring";
import type { FastifyRequest } from "fastify";
import { type LabelPolicy, policyKey } from "../model/label-policy.ts";
import type { QueryCaller } from "../rpc/calls/queries.ts";

const HEADER_MAX_CHARACTERS = 200;
const MAPPED_IPV4 = "::ffff:";

export function callerOf({ ip, headers, caller, policy }: FastifyRequest): QueryCaller {
  return {
    clientAddress: ip.startsWith(MAPPED_IPV4) ? ip.slice(MAPPED_IPV4.length) : ip,
    userAgent: headerText(headers["user-agent"]),
    credential: caller?.name ?? "",
    grafanaUser: headerText(headers["x-grafana-user"]),
    dashboardUid: headerText(headers["x-dashboard-uid"]),
    dashboardTitle: titleText(headers["x-dashboard-title"]),
    panelId: headerText(headers["x-panel-id"]),
    panelTitle: titleText(headers["x-panel-title"]),
    // The first entry, a credential's or gateway's, permits at least what the whole policy does.
    policies: policy === undefined ? [] : [policyDigest(policy.slice(0, 1)), policyDigest(policy)],
  };
}

/** A whole header is no slice of another string, so it needs no copy. */
function headerText(header: string | string[] | undefined): string {
  const text = header === undefined ? "" : header.toString();
  return text.length <= HEADER_MAX_CHARACTERS ? text : shortened(text, HEADER_MAX_CHARACTERS);
}

/** Grafana percent-encodes what is not ASCII. */
function titleText(header: string | string[] | undefined): string {
  return header === undefined ? "" : headerText(unescape(header.toString()));
}

export function policyDigest(policy: LabelPolicy): string {
  return hash("sha256", policyKey(policy), "base64url");
}

/** The names in JSON and in the log. */
export function callerFields(caller: QueryCaller): Record<string, string> {
  return {
    client_address: caller.clientAddress,
    user_agent: caller.userAgent,
    credential: caller.credential,
    grafana_user: caller.grafanaUser,
    dashboard_uid: caller.dashboardUid,
    dashboard_title: caller.dashboardTitle,
    panel_id: caller.panelId,
    panel_title: caller.panelTitle,
  };
}

/** Copies, because a substring retains its whole parent string. */
export function shortened(text: string, charactersMax: number): string {
  if (text === "") return text;
  const start = text.length > charactersMax ? `${text.slice(0, charactersMax)}…` : text;
  return Buffer.from(start).toString();
}

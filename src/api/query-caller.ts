/** Who sent a query, as the pages about queries and the log name them. */
import { Buffer } from "node:buffer";
import { hash } from "node:crypto";
import { unescape } from "node:querystring";
import type { FastifyRequest } from "fastify";
import { type LabelPolicy, policyKey } from "../model/label-policy.ts";
import type { QueryCaller } from "../rpc/calls/queries.ts";

const HEADER_MAX_CHARACTERS = 200;

export function callerOf({ ip, headers, caller, policy }: FastifyRequest): QueryCaller {
  const text = (name: string): string =>
    shortened(headers[name]?.toString() ?? "", HEADER_MAX_CHARACTERS);
  // Grafana percent-encodes what is not ASCII.
  const title = (name: string): string =>
    shortened(unescape(headers[name]?.toString() ?? ""), HEADER_MAX_CHARACTERS);
  return {
    clientAddress: ip.replace(/^::ffff:/, ""),
    userAgent: text("user-agent"),
    credential: caller?.name ?? "",
    grafanaUser: text("x-grafana-user"),
    dashboardUid: text("x-dashboard-uid"),
    dashboardTitle: title("x-dashboard-title"),
    panelId: text("x-panel-id"),
    panelTitle: title("x-panel-title"),
    // The first entry, a credential's or gateway's, permits at least what the whole policy does.
    policies: policy === undefined ? [] : [policyDigest(policy.slice(0, 1)), policyDigest(policy)],
  };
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

/** A connection pool whose requests time out when their socket is silent, for SDKs that have no such timeout. */
import type { ClientRequest, Agent as NodeAgent } from "node:http";
import { type AgentOptions, Agent as HttpsAgent } from "node:https";
import { Agent as HttpAgent } from "./node-http.ts";

export type Agent = NodeAgent;

export interface AgentTimeouts {
  readonly connectTimeoutMs: number;
  readonly responseTimeoutMs: number;
}

export function timedAgent(url: URL, options: AgentOptions, timeouts: AgentTimeouts): Agent {
  const agent = url.protocol === "https:" ? new HttpsAgent(options) : new HttpAgent(options);
  // Node passes every request to this method, which its types leave out.
  const pool = agent as Agent & { addRequest(request: ClientRequest, target: unknown): void };
  const addRequest = pool.addRequest.bind(pool);
  pool.addRequest = (request, target) => {
    request.once("socket", (socket) => {
      if (socket.connecting) socket.setTimeout(timeouts.connectTimeoutMs);
      // Takes effect once the socket is connected.
      request.setTimeout(timeouts.responseTimeoutMs, () => {
        request.destroy(
          new Error(socket.connecting ? "connecting timed out" : "the server is silent"),
        );
      });
    });
    // node-fetch, which Google's SDK uses, turns the timeout off when the headers arrive.
    request.once("response", () =>
      queueMicrotask(() => request.setTimeout(timeouts.responseTimeoutMs)),
    );
    addRequest(request, target);
  };
  return agent;
}

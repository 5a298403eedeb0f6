import type { QueryCaller } from "../../src/rpc/calls/queries.ts";

export const CALLER: QueryCaller = {
  clientAddress: "192.0.2.7",
  userAgent: "Grafana/12",
  credential: "grafana",
  grafanaUser: "viewer",
  dashboardUid: "d1",
  dashboardTitle: "<b>Shop</b>",
  panelId: "4",
  panelTitle: "",
  policies: [],
};

/** The process beside a Prometheus that uploads its blocks. */
import { duration, path, secretUrl, text } from "../../base/options/option.ts";

export const sidecarOptions = {
  tenant: text({
    yaml: "sidecar.tenant",
    default: "anonymous",
    doc: "Tenant that the blocks of the local Prometheus belong to.",
  }),
  tsdbPath: path({
    yaml: "sidecar.tsdb_path",
    default: "",
    doc: "`--storage.tsdb.path` of the local Prometheus. Required for `-target=sidecar`; the list of uploaded blocks (`thanos.shipper.json`) is written there too.",
  }),
  prometheusUrl: secretUrl({
    yaml: "sidecar.prometheus_url",
    default: "http://localhost:9090",
    doc: "URL of the local Prometheus, with its path prefix if it has one. Its external labels are read there. A user and password in it are sent as basic authentication, and a query with every request; neither is shown.",
  }),
  shipIntervalMs: duration({
    yaml: "sidecar.ship_interval",
    default: "30s",
    min: 1000,
    doc: "How often the sidecar checks for new blocks.",
  }),
};

/**
 * The rings: who is in them, under which name, and when an instance counts as gone. Every ring is kept in the same store and
 * has an entry of its own for each instance.
 */
import {
  bool,
  choice,
  duration,
  int,
  list,
  type Option,
  path,
  text,
} from "../../base/options/option.ts";
import { address, port } from "./server.ts";

/** As long as the ring's codec and the paths of its pages can take. */
const name = {
  matches: /^[^\s\p{C}]{0,255}$/u,
  say: "has spaces or more than 255 characters",
};

/** Mimir's examples have ids like "Ingester 1". */
const id = {
  matches: /^(?! )(?:[^\s\p{C}]| (?!$)){0,255}$/u,
  say: "has control characters, a space at one end or more than 255 characters",
};

export const ringOptions = {
  store: choice(["memberlist", "inmemory"], {
    yaml: "ingester.ring.kvstore.store",
    flag: "ingester.ring.store",
    default: "memberlist",
    scope: "cluster",
    aliases: [
      "ingester.lifecycler.ring.kvstore.store",
      "distributor.ring.kvstore.store",
      "store_gateway.sharding_ring.kvstore.store",
      "compactor.sharding_ring.kvstore.store",
      "querier.ring.kvstore.store",
    ],
    doc: "Key-value store for all rings: `memberlist` replicates them by gossip, `inmemory` is for one process.",
  }),
  replicationFactor: int({
    yaml: "ingester.ring.replication_factor",
    default: 3,
    min: 1,
    max: 15,
    scope: "cluster",
    basic: true,
    aliases: ["ingester.lifecycler.ring.replication_factor"],
    doc: "Number of ingesters that hold each series. A push is acknowledged when more than half of them have it: with 3, one may be down.",
  }),
  instanceId: text({
    yaml: "ingester.ring.instance_id",
    default: "",
    ...id,
    basic: true,
    doc: "Name of this instance in the ring, the same after each restart and unique in the cluster. Empty: `memberlist.node_name`, or the host name.",
  }),
  instanceAddr: text({
    yaml: "ingester.ring.instance_addr",
    default: "",
    ...address,
    doc: "Address advertised in the ring. Empty: the listen address, or an address of `instance_interface_names`.",
  }),
  ...interfaceOptions("ingester.ring", "ingester.ring"),
  instancePort: int({
    yaml: "ingester.ring.instance_port",
    default: 0,
    ...port,
    doc: "Port advertised in the ring. 0: `server.rpc_listen_port`.",
  }),
  instanceAvailabilityZone: text({
    yaml: "ingester.ring.instance_availability_zone",
    default: "",
    ...name,
    basic: true,
    doc: "Zone of this instance: its failure domain, such as a rack or a cloud availability zone.",
  }),
  zoneAwarenessEnabled: bool({
    yaml: "ingester.ring.zone_awareness_enabled",
    default: false,
    scope: "cluster",
    doc: "Put the replicas of a series into different zones, so that a whole zone may fail. Every ingester then needs a zone.",
  }),
  excludedZones: list({
    yaml: "ingester.ring.excluded_zones",
    default: [],
    scope: "cluster",
    doc: "Zones whose ingesters are treated as if they had left the ring.",
  }),
  ...heartbeatOptions("ingester.ring", "ingester.ring"),
  numTokens: int({
    yaml: "ingester.ring.num_tokens",
    default: 512,
    min: 1,
    max: 4096,
    doc: "Number of tokens of this instance. They are placed so that all instances own the same share; with more of them the shares are more even, and the ring is larger.",
  }),
  tokensFilePath: path({
    yaml: "ingester.ring.tokens_file_path",
    default: "",
    underDataDir: "tokens",
    doc: "File in which this instance stores its tokens, so that it reclaims them after a restart even if the ring has forgotten it.",
  }),
  unregisterOnShutdown: bool({
    yaml: "ingester.ring.unregister_on_shutdown",
    default: false,
    doc: "Unregister from the ring on shutdown. Mimir's default is true; here an instance stays as LEAVING, its writes go to the next one, and it reclaims its tokens when it returns: a restart moves nothing, and the data on its disk stays reachable. Turn it on (or call `/ingester/prepare-shutdown`) for an instance that will not come back.",
  }),
  autoForgetUnhealthyPeriods: int({
    yaml: "ingester.ring.auto_forget_unhealthy_periods",
    default: 10,
    scope: "cluster",
    doc: "Automatically forget an ingester after this many heartbeat timeouts without a heartbeat, unless part of the ring would lose quorum. 0 disables it.",
  }),
  observePeriodMs: duration({
    yaml: "ingester.ring.observe_period",
    default: "3s",
    doc: "How long a new instance observes the ring after it has chosen its tokens, to see others that join at the same time. Must be longer than a change takes to propagate.",
  }),
  minReadyDurationMs: duration({
    yaml: "ingester.ring.min_ready_duration",
    default: "0s",
    doc: "Minimum time between becoming ACTIVE and being ready. (Mimir's default is 15s; here writes spill over while others learn of the change.)",
  }),
  finalSleepMs: duration({
    yaml: "ingester.ring.final_sleep",
    default: "0s",
    doc: "How long the process keeps running after it has left the ring, to allow a final metrics scrape.",
  }),
  waitStabilityMaxDurationMs: duration({
    yaml: "ingester.ring.wait_stability_max_duration",
    default: "1m",
    doc: "Maximum total time a new instance observes the ring. It repeats the observe period while other joining instances change its best choice of tokens.",
  }),
};

export const distributorRingOptions = {
  instanceId: instanceId("distributor.ring", "distributor.ring"),
  instanceAddr: instanceAddr("distributor.ring", "distributor.ring"),
  ...interfaceOptions("distributor.ring", "distributor.ring"),
  ...heartbeatOptions("distributor.ring", "distributor.ring"),
};

const storeGateway = "store_gateway.sharding_ring";
const storeGatewayFlag = "store-gateway.sharding-ring";

export const storeGatewayRingOptions = {
  replicationFactor: int({
    yaml: `${storeGateway}.replication_factor`,
    flag: `${storeGatewayFlag}.replication-factor`,
    default: 3,
    min: 1,
    max: 15,
    scope: "cluster",
    doc: "Number of store-gateways that serve each block.",
  }),
  instanceId: instanceId(storeGateway, storeGatewayFlag),
  instanceAddr: instanceAddr(storeGateway, storeGatewayFlag),
  ...interfaceOptions(storeGateway, storeGatewayFlag),
  instanceAvailabilityZone: text({
    yaml: `${storeGateway}.instance_availability_zone`,
    flag: `${storeGatewayFlag}.instance-availability-zone`,
    default: "",
    ...name,
    doc: "Zone of this store-gateway.",
  }),
  zoneAwarenessEnabled: bool({
    yaml: `${storeGateway}.zone_awareness_enabled`,
    flag: `${storeGatewayFlag}.zone-awareness-enabled`,
    default: false,
    scope: "cluster",
    doc: "Serve a block from store-gateways of different zones.",
  }),
  ...heartbeatOptions(storeGateway, storeGatewayFlag),
  tokensFilePath: path({
    yaml: `${storeGateway}.tokens_file_path`,
    flag: `${storeGatewayFlag}.tokens-file-path`,
    default: "",
    underDataDir: "store-gateway-tokens",
    doc: "File in which this instance stores its tokens.",
  }),
  ...stabilityOptions(storeGateway, storeGatewayFlag),
};

export const compactorRingOptions = {
  instanceId: instanceId("compactor.sharding_ring", "compactor.ring"),
  instanceAddr: instanceAddr("compactor.sharding_ring", "compactor.ring"),
  ...interfaceOptions("compactor.sharding_ring", "compactor.ring"),
  ...heartbeatOptions("compactor.sharding_ring", "compactor.ring"),
  ...stabilityOptions("compactor.sharding_ring", "compactor.ring"),
};

export const querierRingOptions = {
  instanceId: instanceId("querier.ring", "querier.ring"),
  instanceAddr: instanceAddr("querier.ring", "querier.ring"),
  ...interfaceOptions("querier.ring", "querier.ring"),
  ...heartbeatOptions("querier.ring", "querier.ring"),
};

export const rulerRingOptions = {
  instanceId: instanceId("ruler.ring", "ruler.ring"),
  instanceAddr: instanceAddr("ruler.ring", "ruler.ring"),
  ...interfaceOptions("ruler.ring", "ruler.ring"),
  ...heartbeatOptions("ruler.ring", "ruler.ring"),
};

/** Its name in the ring is made of its tenant and external labels. */
export const sidecarRingOptions = {
  instanceAddr: instanceAddr("sidecar.ring", "sidecar.ring"),
  ...interfaceOptions("sidecar.ring", "sidecar.ring"),
  ...heartbeatOptions("sidecar.ring", "sidecar.ring"),
};

function instanceId(yaml: string, flag: string): Option<string> {
  return text({
    yaml: `${yaml}.instance_id`,
    flag: `${flag}.instance-id`,
    default: "",
    ...id,
    doc: "Name of this instance in the ring, unique in the cluster. Empty: `memberlist.node_name`, or the host name.",
  });
}

function instanceAddr(yaml: string, flag: string): Option<string> {
  return text({
    yaml: `${yaml}.instance_addr`,
    flag: `${flag}.instance-addr`,
    default: "",
    ...address,
    doc: "Address advertised in the ring. Empty: the listen address, or an address of `instance_interface_names`.",
  });
}

function interfaceOptions(yaml: string, flag: string) {
  return {
    instanceInterfaceNames: list({
      yaml: `${yaml}.instance_interface_names`,
      flag: `${flag}.instance-interface-names`,
      default: [],
      doc: "Network interfaces whose address is advertised, in order of preference. Empty: those named for another ring, or else all, private addresses first.",
    }),
    instanceEnableIpv6: bool({
      yaml: `${yaml}.instance_enable_ipv6`,
      flag: `${flag}.instance-enable-ipv6`,
      default: false,
      doc: "Prefer an IPv6 address of the interfaces to an IPv4 one. Set for one ring, it applies to all rings and for gossip.",
    }),
  };
}

function heartbeatOptions(yaml: string, flag: string) {
  return {
    heartbeatPeriodMs: duration({
      yaml: `${yaml}.heartbeat_period`,
      flag: `${flag}.heartbeat-period`,
      default: "5s",
      min: 100,
      doc: "How often this instance sends a heartbeat to the ring. (Mimir's default is 15s.)",
    }),
    heartbeatTimeoutMs: duration({
      yaml: `${yaml}.heartbeat_timeout`,
      flag: `${flag}.heartbeat-timeout`,
      default: "1m",
      min: 1000,
      scope: "cluster",
      doc: "An instance without a heartbeat for this long is unhealthy and gets no requests until its next heartbeat.",
    }),
  };
}

function stabilityOptions(yaml: string, flag: string) {
  return {
    waitStabilityMinDurationMs: duration({
      yaml: `${yaml}.wait_stability_min_duration`,
      flag: `${flag}.wait-stability-min-duration`,
      default: "0s",
      doc: "At startup, wait until the ring has been stable for this long. 0 does not wait.",
    }),
    waitStabilityMaxDurationMs: duration({
      yaml: `${yaml}.wait_stability_max_duration`,
      flag: `${flag}.wait-stability-max-duration`,
      default: "5m",
      doc: "Maximum time to wait for a stable ring at startup.",
    }),
  };
}

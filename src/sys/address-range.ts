import { BlockList, isIP } from "node:net";

/** Whether `host` is an IP address in a range such as "10.0.0.0/8". False for a name, or a malformed range. */
export function isInRange(host: string, cidr: string): boolean {
  const [, network = "", bits] = /^(.+)\/(\d{1,3})$/.exec(cidr) ?? [];
  const version = isIP(network);
  if (version === 0 || version !== isIP(host) || Number(bits) > (version === 4 ? 32 : 128)) {
    return false;
  }
  const family = version === 4 ? "ipv4" : "ipv6";
  const range = new BlockList();
  range.addSubnet(network, Number(bits), family);
  return range.check(host, family);
}

/**
 * IP addresses as text and as the 4 or 16 bytes that the protocol carries. Text is canonical (RFC 5952), so equal
 * addresses are equal strings; IPv4 inside IPv6 is IPv4, as in Go.
 */
import ipaddr from "ipaddr.js";
import { ProtocolError } from "./protocol-error.ts";

/** No bytes are no address: "". */
export function hostFromBytes(bytes: Uint8Array): string {
  if (bytes.length === 0) return "";
  if (bytes.length === 4) return bytes.join(".");
  if (bytes.length !== 16) {
    throw new ProtocolError("malformed", `an IP address of ${bytes.length} bytes`);
  }
  return unmapped(ipaddr.fromByteArray([...bytes])).toString();
}

/** undefined: `host` is no IP literal. A zone ("%eth0") is none either: it means nothing on another machine. */
export function tryHostToBytes(host: string): Uint8Array | undefined {
  // The library also takes "1", "0x7f.1" and the like for IPv4.
  const isLiteral = host.includes(":")
    ? !host.includes("%") && ipaddr.IPv6.isValid(host)
    : ipaddr.IPv4.isValidFourPartDecimal(host);
  return isLiteral ? Uint8Array.from(unmapped(ipaddr.parse(host)).toByteArray()) : undefined;
}

function unmapped(address: ipaddr.IPv4 | ipaddr.IPv6): ipaddr.IPv4 | ipaddr.IPv6 {
  return address instanceof ipaddr.IPv6 && address.isIPv4MappedAddress()
    ? address.toIPv4Address()
    : address;
}

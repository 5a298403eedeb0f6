/** Addresses and metadata of gossip members. */
import { addressText } from "../base/network.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { Member } from "../gossip/membership/member.ts";

/** The other live members. */
export function others(gossip: Gossip): readonly Member[] {
  const own = gossip.status.nodeName;
  return gossip.members.filter(({ status, name }) => status === "alive" && name !== own);
}

export function addressesOf(members: readonly Member[]): string[] {
  return members.map((member) => addressText(member));
}

/** `address`: "host:port". */
export function isLiveAt(gossip: Gossip, address: string): boolean {
  return addressesOf(others(gossip)).includes(address);
}

const DECODER = new TextDecoder("utf-8", { fatal: true });

/** Empty for metadata in another format, such as that of other programs. */
export function parseMeta(meta: Uint8Array): Readonly<Record<string, string>> {
  try {
    const parsed: unknown = JSON.parse(DECODER.decode(meta));
    if (typeof parsed !== "object" || parsed === null) return {};
    return Object.fromEntries(
      Object.entries(parsed).filter(
        (entry): entry is [string, string] => typeof entry[1] === "string",
      ),
    );
  } catch {
    return {};
  }
}

/** The key on the wire is "settled". */
export function isSynced(meta: Uint8Array): boolean {
  return parseMeta(meta)["settled"] === "yes";
}

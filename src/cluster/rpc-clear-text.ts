/** Release 0.5.0 cannot encrypt RPC with the secret, so clear text is allowed for as long as one of its members runs (decision 0031). */
import type { Clock } from "../base/clock.ts";
import type { Gossip } from "../gossip/gossip.ts";
import { isGone, type Member } from "../gossip/membership/member.ts";
import type { ClearText } from "../rpc/http/options.ts";
import type { Socket } from "../rpc/http/outbox.ts";
import { parseMeta } from "./members.ts";

/** The first call of a member that was rolled back may arrive before gossip's news of it. */
const NEWS_TIMEOUT_MS = 5_000;
const RETRY_MS = 100;
const PINGS_MAX = 5;

type Peers = Pick<Gossip, "members" | "onMemberChange" | "ping">;

export class ClearTextForOldMembers implements ClearText {
  readonly #gossip: Peers;
  readonly #clock: Clock;
  readonly #sockets = new Set<Socket>();
  #isNeeded = false;
  #search: Promise<void> | undefined;
  #isStopped = false;

  constructor(gossip: Peers, clock: Clock) {
    this.#gossip = gossip;
    this.#clock = clock;
    gossip.onMemberChange(() => {
      if (!this.#isNeeded || this.#oldMembers().length > 0) return;
      this.#isNeeded = false;
      for (const socket of this.#sockets) socket.destroy();
    });
  }

  async isNeeded(): Promise<boolean> {
    const untilMs = this.#clock.monotonicMs() + NEWS_TIMEOUT_MS;
    while (!this.#isNeeded && !this.#isStopped && this.#clock.monotonicMs() < untilMs) {
      this.#search ??= this.#findOldMember().finally(() => (this.#search = undefined));
      await this.#search;
    }
    return this.#isNeeded;
  }

  closeWhenUnneeded(socket: Socket): void {
    if (!this.#isNeeded) socket.destroy();
    if (socket.destroyed) return;
    this.#sockets.add(socket);
    socket.once("close", () => this.#sockets.delete(socket));
  }

  /** Ends the waits in `isNeeded`. */
  stop(): void {
    this.#isStopped = true;
  }

  /** A replayed gossip message can revive a member that is gone, but cannot answer a ping for it. */
  async #findOldMember(): Promise<void> {
    const pings = this.#oldMembers()
      .slice(0, PINGS_MAX)
      .map((member) => this.#gossip.ping(member, NEWS_TIMEOUT_MS));
    try {
      await Promise.any(pings);
      this.#isNeeded = this.#oldMembers().length > 0;
    } catch {
      await new Promise<void>((resolve) => void this.#clock.after(RETRY_MS, resolve));
    }
  }

  #oldMembers(): Member[] {
    return this.#gossip.members.filter((member) => {
      const texts = parseMeta(member.meta);
      return !isGone(member) && "tokens" in texts && !("psk" in texts);
    });
  }
}

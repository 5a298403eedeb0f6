/**
 * Checks passwords against their scrypt hashes without letting wrong ones use up the process.
 *
 * A hash has one right password. Once that has been seen, every attempt is decided by one SHA-256.
 * Until then checks run one at a time, since the thread pool also writes the WAL, with a pause
 * after each failure.
 */
import type { Clock } from "../../base/clock.ts";
import { digestOf, matchesPassword, type PasswordHash } from "./secret-hash.ts";

/** With a check at about 0.2 s, wrong passwords take at most a fifth of one core. */
const PAUSE_AFTER_FAILURE_MS = 1_000;
const WAITING_MAX = 32;
/** So that guesses at one name leave room for the others. */
const WAITING_PER_HASH_MAX = 2;
/** A client that keeps sending an outdated password is refused without a new check. */
const WRONG_REMEMBERED_MAX = 16;

interface Attempts {
  right: string | undefined;
  readonly wrong: string[];
  readonly waiting: Map<string, Promise<boolean>>;
}

export class PasswordChecks {
  readonly #clock: Clock;
  readonly #attempts = new WeakMap<PasswordHash, Attempts>();
  #queue: Promise<unknown> = Promise.resolve();
  #waitingCount = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  isKnownRight(password: string, hash: PasswordHash): boolean {
    return this.#attempts.get(hash)?.right === digestOf(password);
  }

  /** "busy": too many checks wait; nothing is known about this password. */
  check(password: string, hash: PasswordHash): boolean | "busy" | Promise<boolean> {
    let attempts = this.#attempts.get(hash);
    if (attempts === undefined) {
      attempts = { right: undefined, wrong: [], waiting: new Map() };
      this.#attempts.set(hash, attempts);
    }
    const digest = digestOf(password);
    if (attempts.right !== undefined) return attempts.right === digest;
    if (attempts.wrong.includes(digest)) return false;
    const running = attempts.waiting.get(digest);
    if (running !== undefined) return running;
    if (this.#waitingCount >= WAITING_MAX || attempts.waiting.size >= WAITING_PER_HASH_MAX) {
      return "busy";
    }
    return this.#enqueue(attempts, digest, () => matchesPassword(password, hash));
  }

  #enqueue(attempts: Attempts, digest: string, matches: () => Promise<boolean>): Promise<boolean> {
    const checked = this.#queue
      .then(matches)
      .then((isRight) => {
        if (isRight) attempts.right = digest;
        else if (attempts.wrong.push(digest) > WRONG_REMEMBERED_MAX) attempts.wrong.shift();
        return isRight;
      })
      .finally(() => {
        this.#waitingCount--;
        attempts.waiting.delete(digest);
      });
    this.#waitingCount++;
    attempts.waiting.set(digest, checked);
    const pause = (): Promise<void> =>
      new Promise((resolve) => this.#clock.after(PAUSE_AFTER_FAILURE_MS, resolve));
    this.#queue = checked.then((isRight) => (isRight ? undefined : pause()), pause);
    return checked;
  }
}

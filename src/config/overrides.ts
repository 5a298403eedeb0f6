/**
 * The limits in force: defaults, and per-tenant overrides from the runtime files, which are read again every reload period.
 *
 * - `start` reads them once and fails if they are bad: a process never starts with limits that nobody wrote.
 * - Later, a reading that fails changes nothing. It is told in the log once for each change of what is wrong, by the
 *   metrics, and by `status` until a reading succeeds.
 * - A file that may have been caught in mid-write (partial-write.ts) takes effect only after it has stayed the same for SETTLE_MS.
 *   An emptied one is a failed reading.
 * - `version` grows only when some limit has changed: a new comment in the file empties no caches.
 */
import { createHash } from "node:crypto";
import type { Registry } from "prom-client";
import { pushAll } from "../base/arrays.ts";
import { type Clock, every, type Timer } from "../base/clock.ts";
import { errorMessage, OpError } from "../base/errors.ts";
import type { FileSystem } from "../base/file-system.ts";
import { decodeText } from "../base/file-text.ts";
import type { Logger } from "../base/logger.ts";
import { Watched } from "../base/watched.ts";
import { SETTINGS_FILE } from "../base/yaml-tokens.ts";
import type { Limits, LimitsSource } from "../model/limits.ts";
import { newOverridesMetrics, type OverridesMetrics } from "./metrics.ts";
import { isEmptied, mayBeTruncated } from "./partial-write.ts";
import { limitsTree, printOverrides } from "./print.ts";
import {
  type InstanceLimits,
  type NamedText,
  type RuntimeConfig,
  type RuntimeLoaded,
  readRuntimeFiles,
  runtimeDefaults,
} from "./runtime-file.ts";
import type { Config } from "./schema.ts";

export type OverridesOptions = Pick<
  Config,
  "limits" | "auth" | "ruler" | "target" | "runtimeConfig" | "distributor" | "ingester"
>;

export interface OverridesCollaborators {
  readonly clock: Clock;
  readonly fileSystem: FileSystem;
  readonly logger: Logger;
  readonly registry: Registry;
}

export interface OverridesStatus {
  readonly files: readonly string[];
  readonly version: number;
  /** Of the files in force; undefined before the first reading and without files. */
  readonly sha256: string | undefined;
  readonly loadedAtMs: number | undefined;
  readonly lastReloadSuccessful: boolean;
  /** Why the last reading failed. */
  readonly errors: readonly string[];
}

interface Files {
  readonly texts: readonly NamedText[];
  readonly sha256: string;
}

/** Longer than a writer pauses between two parts of a file. */
const SETTLE_MS = 5_000;

export class Overrides implements LimitsSource {
  /** Of the overrides in force; "" without a runtime file. */
  readonly digest = new Watched("");
  readonly #options: OverridesOptions;
  readonly #clock: Clock;
  readonly #fileSystem: FileSystem;
  readonly #logger: Logger;
  readonly #metrics: OverridesMetrics;
  #current: RuntimeConfig;
  #version = 1;
  #shardSizes: { readonly version: number; readonly digest: string } | undefined;
  #sha256: string | undefined;
  #loadedAtMs: number | undefined;
  #errors: readonly string[] = [];
  #timer: Timer | undefined;
  #settling: Timer | undefined;
  /** What the files in force had to say. */
  #loaded: Pick<RuntimeLoaded, "warnings" | "versions"> = { warnings: [], versions: [] };
  /** Files that may be truncated, and since when they have been like this. */
  #held: { readonly sha256: string; readonly sinceMs: number } | undefined;

  constructor(options: OverridesOptions, collaborators: OverridesCollaborators) {
    const { clock, fileSystem, logger, registry } = collaborators;
    this.#options = options;
    this.#clock = clock;
    this.#fileSystem = fileSystem;
    this.#logger = logger;
    const { distributor, ingester } = runtimeDefaults(options);
    this.#current = { tenants: new Map(), instanceLimits: { distributor, ingester } };
    this.#metrics = newOverridesMetrics(registry, () => ({
      defaults: options.limits,
      tenants: this.#current.tenants,
    }));
  }

  async start(): Promise<void> {
    if (this.#options.runtimeConfig.files.length === 0) return;
    await this.reload();
    if (this.#errors.length > 0) {
      throw new OpError(
        "runtime-config-invalid",
        `runtime_config.file cannot be used: ${this.#errors.join("; ")}`,
      );
    }
    this.#timer = every(this.#clock, this.#options.runtimeConfig.reloadPeriodMs, () =>
      this.reload(),
    );
  }

  stop(): Promise<void> {
    this.#timer?.cancel();
    this.#settling?.cancel();
    return Promise.resolve();
  }

  forTenant(tenant: string): Limits {
    return this.#current.tenants.get(tenant) ?? this.#options.limits;
  }

  /** Of the tenants in the runtime files. */
  get tenants(): ReadonlyMap<string, Limits> {
    return this.#current.tenants;
  }

  get version(): number {
    return this.#version;
  }

  /** Equal in two processes if they give every tenant the same shard size. */
  get shardSizesDigest(): string {
    if (this.#shardSizes?.version !== this.#version) {
      const usual = this.#options.limits.ingestionTenantShardSize;
      const others = [...this.#current.tenants].flatMap(([tenant, limits]) => {
        const size = limits.ingestionTenantShardSize;
        return size === usual ? [] : [`${tenant}=${size}`];
      });
      const digest = sha256(JSON.stringify([usual, others.sort()]));
      this.#shardSizes = { version: this.#version, digest };
    }
    return this.#shardSizes.digest;
  }

  get pauseReason(): string | undefined {
    const [error] = this.#errors;
    if (error !== undefined) return `the runtime configuration failed to reload: ${error}`;
    if (this.#held !== undefined) return "a change of the runtime configuration is held back";
    const empty = this.#options.runtimeConfig.files.find(
      (_, i) => this.#loaded.versions[i]?.isEmpty || this.#loaded.versions[i]?.isBare,
    );
    if (empty)
      return `the runtime file ${empty} is empty; if there are no overrides, write "overrides: {}"`;
    const blank = this.#loaded.versions.find((one) => one.blankKey)?.blankKey;
    return blank && `${blank} has no value; set one, or remove the key`;
  }

  /** Limits of this process as a whole, which the runtime file can change too. */
  get instanceLimits(): InstanceLimits {
    return this.#current.instanceLimits;
  }

  /** Reads the files now. Never throws: what went wrong is in `status`. */
  async reload(): Promise<void> {
    try {
      this.#take(await this.#readFiles());
    } catch (error) {
      this.#failed([errorMessage(error)]);
    }
    this.#metrics.reloaded(this.#errors.length === 0, this.#sha256);
  }

  /** A change that is held back is read again as soon as it has settled, however long the reload period is. */
  async reloadOnRequest(): Promise<void> {
    if (this.#options.runtimeConfig.files.length === 0) return;
    await this.reload();
    this.#settling?.cancel();
    if (this.#held === undefined) return;
    // A timer may fire a moment early.
    this.#settling = this.#clock.after(SETTLE_MS + 100, () => void this.reload());
  }

  status(): OverridesStatus {
    return {
      files: this.#options.runtimeConfig.files,
      version: this.#version,
      sha256: this.#sha256,
      loadedAtMs: this.#loadedAtMs,
      lastReloadSuccessful: this.#errors.length === 0,
      errors: this.#errors,
    };
  }

  /** What is in force, as YAML; the state of the reading stands above it in comments. "diff": only what differs from the defaults. */
  page(mode: "full" | "diff"): string {
    const overrides: Record<string, unknown> = {};
    for (const [tenant, limits] of this.#current.tenants) {
      overrides[tenant] = limitsTree(limits, mode === "diff" ? this.#options.limits : undefined);
    }
    return `${this.#pageHead()}${printOverrides(overrides)}`;
  }

  #pageHead(): string {
    const { files, sha256, loadedAtMs, errors } = this.status();
    const lines = [`files: ${files.join(", ") || "none (-runtime-config.file)"}`];
    if (sha256 !== undefined) lines.push(`sha256: ${sha256}`);
    if (loadedAtMs !== undefined)
      lines.push(`in force since: ${new Date(loadedAtMs).toISOString()}`);
    if (errors.length > 0) {
      lines.push("the last reload failed; this is the last valid configuration:");
      pushAll(
        lines,
        errors.map((error) => `  ${error}`),
      );
    }
    if (this.#held !== undefined) lines.push("a change is held back: a file may be half written");
    pushAll(
      lines,
      this.#loaded.warnings.map((warning) => `warning: ${warning}`),
    );
    // Messages quote keys, which may contain line ends.
    return lines.map((line) => `# ${line.replaceAll(/\r\n?|\n/g, "\n#   ")}\n`).join("");
  }

  #take({ texts, sha256 }: Files): void {
    const held = this.#held?.sha256 === sha256 ? this.#held : undefined;
    this.#held = undefined;
    // The usual case, nothing new, costs no parsing.
    if (sha256 === this.#sha256) {
      if (this.#errors.length > 0)
        this.#logger.info({ sha256 }, "runtime configuration is unchanged");
      this.#errors = [];
      return;
    }
    const reading = readRuntimeFiles(texts, runtimeDefaults(this.#options));
    if ("errors" in reading) return this.#failed(reading.errors);
    const changed = (isSuspect: typeof isEmptied): NamedText[] =>
      texts.filter((_, index) => {
        const [before, now] = [this.#loaded.versions[index], reading.versions[index]];
        return before !== undefined && now !== undefined && isSuspect(before, now);
      });
    const emptied = changed(isEmptied).map(
      ({ path }) => `${path}: the file is empty; to remove all overrides write "overrides: {}"`,
    );
    if (emptied.length > 0) return this.#failed(emptied);
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = held?.sinceMs ?? nowMs;
    if (nowMs - sinceMs < SETTLE_MS && changed(mayBeTruncated).length > 0) {
      this.#held = { sha256, sinceMs };
    } else this.#succeeded(sha256, reading);
  }

  async #readFiles(): Promise<Files> {
    const texts: NamedText[] = [];
    const hashes: string[] = [];
    for (const path of this.#options.runtimeConfig.files) {
      if ((await this.#fileSystem.stat(path)).sizeBytes > SETTINGS_FILE.bytesMax) {
        throw new Error(`${path} is larger than ${SETTINGS_FILE.bytesMax} bytes`);
      }
      const bytes = await this.#fileSystem.readFile(path);
      hashes.push(sha256(bytes));
      texts.push({ path, text: decodeText(bytes) });
    }
    // One file: what sha256sum prints for it.
    const [only] = hashes;
    return { texts, sha256: hashes.length === 1 && only ? only : sha256(hashes.join(",")) };
  }

  #succeeded(
    sha256: string,
    { tenants, instanceLimits, warnings, versions, digest }: RuntimeLoaded,
  ): void {
    this.#errors = [];
    if (!isSame(this.#current, { tenants, instanceLimits })) {
      this.#current = { tenants, instanceLimits };
      this.#version++;
    }
    this.#sha256 = sha256;
    this.digest.set(digest);
    this.#loadedAtMs = this.#clock.nowMs();
    this.#logger.info({ sha256, tenants: tenants.size }, "runtime configuration loaded");
    for (const warning of warnings) {
      if (!this.#loaded.warnings.includes(warning)) this.#logger.warn({}, warning);
    }
    this.#loaded = { warnings, versions };
  }

  #failed(errors: readonly string[]): void {
    const isPending = errors.join("\n") !== this.#errors.join("\n");
    this.#errors = errors;
    // Without previous limits, `start` reports it.
    if (!isPending || this.#sha256 === undefined) return;
    this.#logger.warn(
      { err: errors.join("; ") },
      "failed to reload the runtime configuration: the previous limits stay in effect",
    );
  }
}

function isSame(left: RuntimeConfig, right: RuntimeConfig): boolean {
  const flat = ({ tenants, instanceLimits }: RuntimeConfig) =>
    JSON.stringify([[...tenants].sort(([a], [b]) => (a < b ? -1 : 1)), instanceLimits]);
  return flat(left) === flat(right);
}

function sha256(bytes: Uint8Array | string): string {
  return createHash("sha256").update(bytes).digest("hex");
}

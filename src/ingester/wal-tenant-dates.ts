/**
 * The creation time of each tenant's samples in the WAL (docs/formats/deleted-tenants.md). That of its folder holds for them only if
 * neither directory was restored alone.
 */
import { dirname } from "node:path";
import { z } from "zod";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { Serial } from "../base/serial.ts";
import { discardFile } from "../tsdb/data-remover.ts";

const schema = z.array(z.tuple([z.string(), z.number()]));

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class WalTenantDates {
  /** Releases that do not keep it delete it, because of its suffix. */
  readonly #file: string;
  readonly #deps: Dependencies;
  readonly #writes = new Serial();
  /** Without the tenants whose time is 0. */
  #dates: Map<string, number> | undefined;

  constructor(walDirectory: string, deps: Dependencies) {
    this.#file = `${walDirectory}/~created-at.tmp`;
    this.#deps = deps;
  }

  async load(): Promise<void> {
    const bytes = await unlessMissing(this.#deps.files.readFile(this.#file));
    try {
      this.#dates = bytes && new Map(schema.parse(JSON.parse(new TextDecoder().decode(bytes))));
    } catch (err) {
      this.#deps.logger.warn({ err, file: this.#file }, "the tenants' creation times are corrupt");
    }
  }

  get isKnown(): boolean {
    return this.#dates !== undefined;
  }

  /** Undefined: not known. */
  of(tenant: string): number | undefined {
    return this.#dates && (this.#dates.get(tenant) ?? 0);
  }

  /** Before the tenant's folder gets the time, or its head a sample. */
  set(tenant: string, createdAtMs: number): Promise<void> {
    return this.#writes.run(async () => {
      if (this.#dates === undefined || this.of(tenant) === createdAtMs) return;
      await this.#write(new Map(this.#dates).set(tenant, createdAtMs));
    });
  }

  /** At the end of a start. A full disk must not stop queries, and outdated times would delete new samples. */
  async reset(dates: readonly (readonly [tenant: string, createdAtMs: number])[]): Promise<void> {
    const { files, logger } = this.#deps;
    try {
      await this.#write(new Map(dates));
    } catch (err) {
      logger.warn({ err, file: this.#file }, "failed to record the tenants' creation times");
      this.#dates = undefined;
      await discardFile(files, this.#file);
      await files.syncDirectory(dirname(this.#file));
    }
  }

  async #write(dates: ReadonlyMap<string, number>): Promise<void> {
    const entries = [...dates].filter(([, createdAtMs]) => createdAtMs !== 0);
    const text = JSON.stringify(entries);
    if (this.#dates !== undefined && text === JSON.stringify([...this.#dates])) return;
    await this.#deps.files.writeFileAtomic(this.#file, new TextEncoder().encode(text));
    this.#dates = new Map(entries);
  }
}

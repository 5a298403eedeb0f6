/**
 * The creation time of each tenant's samples in the WAL (docs/formats/deleted-tenants.md). That of its folder holds for them only if
 * neither directory was restored alone.
 */
import { dirname } from "node:path";
import * as z from "zod";
import type { FileSystem } from "../base/file-system.ts";
import type { Logger } from "../base/logger.ts";
import { unlessMissing } from "../base/own-files.ts";
import { Serial } from "../base/serial.ts";
import { crc32c } from "../kernel/host/crc32c.ts";
import { discardFile } from "../tsdb/data-remover.ts";

const ENCODER = new TextEncoder();

const schema = z.object({
  /** Without those whose time is 0. Null: a guess. */
  tenants: z.array(z.tuple([z.string(), z.number().nullable()])).optional(),
});

type Stored = z.infer<typeof schema>;

interface Dependencies {
  readonly files: FileSystem;
  readonly logger: Logger;
}

export class WalTenantDates {
  /** Releases that do not keep it delete it, because of its suffix. */
  readonly #file: string;
  readonly #deps: Dependencies;
  readonly #writes = new Serial();
  #stored: Stored = {};
  #dates: ReadonlyMap<string, number | null> | undefined;

  constructor(walDirectory: string, deps: Dependencies) {
    this.#file = `${walDirectory}/~created-at.tmp`;
    this.#deps = deps;
  }

  async load(): Promise<void> {
    const bytes = await unlessMissing(this.#deps.files.readFile(this.#file));
    if (bytes === undefined) return;
    const text = new TextDecoder().decode(bytes);
    const [json = ""] = text.split("\n");
    if (text === withChecksum(json)) this.#take(schema.parse(JSON.parse(json)));
    else this.#deps.logger.warn({ file: this.#file }, "the tenants' creation times are corrupt");
  }

  /** Undefined: not known. */
  of(tenant: string): number | undefined {
    if (this.#dates?.has(tenant) === false) return 0;
    return this.#dates?.get(tenant) ?? undefined;
  }

  /** Before its head gets a sample. Null: the time is a guess. */
  set(tenant: string, createdAtMs: number | null): Promise<void> {
    return this.#writes.run(async () => {
      if (this.#dates === undefined || this.of(tenant) === createdAtMs) return;
      await this.#write({ tenants: withoutZeros(new Map(this.#dates).set(tenant, createdAtMs)) });
    });
  }

  /** At the end of a start. A full disk must not stop queries, and outdated times would delete new samples. */
  async reset(dates: Iterable<[tenant: string, createdAtMs: number | null]>): Promise<void> {
    const { files, logger } = this.#deps;
    try {
      await this.#write({ tenants: withoutZeros(dates) });
    } catch (err) {
      logger.warn({ err, file: this.#file }, "failed to record the tenants' creation times");
      this.#take({});
      await discardFile(files, this.#file);
      await files.syncDirectory(dirname(this.#file));
    }
  }

  async #write(stored: Stored): Promise<void> {
    const json = JSON.stringify(stored);
    if (json === JSON.stringify(this.#stored)) return;
    await this.#deps.files.writeFileAtomic(this.#file, ENCODER.encode(withChecksum(json)));
    this.#take(stored);
  }

  #take(stored: Stored): void {
    this.#stored = stored;
    this.#dates = stored.tenants && new Map(stored.tenants);
  }
}

function withoutZeros(dates: Iterable<[string, number | null]>): [string, number | null][] {
  return [...dates].filter(([, createdAtMs]) => createdAtMs !== 0);
}

function withChecksum(json: string): string {
  return `${json}\n${crc32c(ENCODER.encode(json)).toString(16).padStart(8, "0")}\n`;
}

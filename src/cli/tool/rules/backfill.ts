/** Takes a backfill through its steps, and keeps its cursor in a file so that it can be resumed. */

import { createHash } from "node:crypto";
import * as z from "zod";
import { formatDuration } from "../../../base/duration.ts";
import { errorMessage } from "../../../base/errors.ts";
import { NAMED_FILE_BYTES_MAX } from "../../../base/file-text.ts";
import { tryParseJson } from "../../../base/parse-json.ts";
import { timeText } from "../../../base/time-text.ts";
import {
  BACKFILL_PATH,
  type BackfillRequest,
  type BackfillResponse,
  CURSOR,
  RESPONSE,
} from "../../../ruler/backfill/protocol.ts";
import type { HttpAnswer, HttpClient } from "../../../sys/http-client.ts";
import { discardFile } from "../../../tsdb/data-remover.ts";
import { formatNumberOf } from "../../../ui/format.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { refusal } from "./rules-client.ts";

export interface BackfillJob {
  /** Ends with the Prometheus prefix. */
  readonly url: string;
  readonly tenant: string | undefined;
  readonly http: HttpClient;
  readonly request: Omit<BackfillRequest, "cursor">;
  /** Undefined: a file in the working directory, named after the job. */
  readonly stateFile: string | undefined;
}

const API_ERROR = z.object({ error: z.string() });

const STATE = z.strictObject({
  version: z.literal(1),
  job: z.string(),
  cursor: CURSOR,
  samples: z.number(),
  unchanged: z.number().default(0),
  replaced: z.number().default(0),
  blocks: z.number(),
  gaps: z.number(),
});

type State = z.infer<typeof STATE>;

/** A step ends after seconds, but its last queries may each take the querier's whole timeout. */
const TIMEOUT_MS = 30 * 60_000;
const RETRIES_MS = [1_000, 2_000, 4_000, 8_000, 16_000];
const BUSY_MS = 1_000;
const WAITING_MS = 5_000;
/** By default, a compactor indexes a block within 20 minutes. */
const WAIT_MAX_MS = 60 * 60_000;
const NOTES_MAX = 100;

class Refused extends Error {}

export class Backfill {
  readonly #job: BackfillJob;
  readonly #machine: CommandMachine;
  readonly #id: string;
  readonly #stateFile: string;
  readonly #notes = new Set<string>();

  constructor(job: BackfillJob, machine: CommandMachine) {
    this.#job = job;
    this.#machine = machine;
    // Without --allow-gaps and --allow-expired, which may be added on resuming.
    const { namespace, group, definition, rules, start, end } = job.request;
    const parts = [job.url, job.tenant, namespace, group, definition, rules, start, end];
    this.#id = createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 16);
    this.#stateFile = job.stateFile ?? `./muninn-backfill-${this.#id}.json`;
  }

  async run(): Promise<ExitCode> {
    const { err } = this.#machine;
    const isDry = this.#job.request.dry_run;
    let state = isDry ? undefined : await this.#load();
    if (state !== undefined) err(`Resuming from ${this.#stateFile}.`);
    try {
      state ??= await this.#begin();
      return await this.#finish(state);
    } catch (error) {
      if (!(error instanceof Refused || error instanceof CommandError)) throw error;
      err(error.message);
      if (error instanceof Refused && !isDry && (await this.#load())?.blocks === 0) {
        await discardFile(this.#machine.fileSystem, this.#stateFile);
        state = undefined;
      }
      if (state === undefined || isDry) err("Nothing was written.");
      else err(`Run the same command to resume, or delete ${this.#stateFile} to start again.`);
      return error instanceof Refused ? EXIT.refused : EXIT.failed;
    }
  }

  async #begin(): Promise<State> {
    const { err } = this.#machine;
    const { cursor, interval_ms: intervalMs, passes } = await this.#step(undefined);
    const { first_ms: firstMs, last_ms: lastMs } = cursor;
    err(
      `${(lastMs - firstMs) / intervalMs + 1} evaluations, every ${formatDuration(intervalMs)} from ${timeText(firstMs)} to ${timeText(lastMs)}.`,
    );
    for (const [at, names] of passes.entries())
      err(printable(`Pass ${at + 1}: ${names.join(", ")}`));
    if (this.#job.request.dry_run && passes.length > 1) {
      err("In a dry run, later passes do not see the results of earlier ones.");
    }
    const counts = { samples: 0, unchanged: 0, replaced: 0, blocks: 0, gaps: 0 };
    const state: State = { version: 1, job: this.#id, cursor, ...counts };
    await this.#save(state);
    return state;
  }

  async #finish(from: State): Promise<ExitCode> {
    const { err, clock, fileSystem } = this.#machine;
    const beganMs = clock.monotonicMs();
    for (let state = from, sinceMs = beganMs; ;) {
      const step = await this.#step(state.cursor);
      if (step.state === "waiting") {
        const text = `Pass ${step.cursor.pass + 1} waits for the compactor to index its input.`;
        await this.#wait(text, WAITING_MS, sinceMs);
        continue;
      }
      sinceMs = clock.monotonicMs();
      for (const warning of step.warnings) this.#note(`warning: ${warning}`);
      state = {
        ...state,
        cursor: step.cursor,
        samples: state.samples + step.samples,
        unchanged: state.unchanged + (step.unchanged ?? 0),
        replaced: state.replaced + (step.replaced ?? 0),
        blocks: state.blocks + (step.block === undefined ? 0 : 1),
        gaps: state.gaps + step.gaps,
      };
      if (step.state === "done") {
        if (!this.#job.request.dry_run) await discardFile(fileSystem, this.#stateFile);
        return this.#report(state, step.visible_in_ms ?? 0);
      }
      await this.#save(state);
      const share = shareDone(step, state);
      const msPerShare = (clock.monotonicMs() - beganMs) / (share - shareDone(step, from));
      const left = formatDuration(Math.ceil((msPerShare * (1 - share)) / 1000) * 1000);
      const { pass, next_ms: nextMs } = state.cursor;
      err(
        `${Math.floor(100 * share)}%: pass ${pass + 1} of ${step.passes.length} is at ${timeText(nextMs)}; ${state.samples} samples, about ${left} left`,
      );
    }
  }

  #report({ samples, unchanged, replaced, blocks, gaps }: State, visibleInMs: number): ExitCode {
    const { out, err } = this.#machine;
    if (gaps > 0) err(`warning: ${gaps} evaluations of rules failed and left gaps`);
    if (samples + unchanged === 0) {
      err("The rules returned no series in this range; check --tenant, --start and --end.");
      err("Nothing was written.");
      return EXIT.refused;
    }
    if (unchanged + replaced > 0)
      err(`Of the stored samples, ${unchanged} were right and ${replaced} wrong.`);
    const when = visibleInMs === 0 ? "now" : `within ${formatDuration(visibleInMs)}`;
    out(
      this.#job.request.dry_run
        ? `Would write ${samples} samples.`
        : `Wrote ${samples} samples in ${formatNumberOf(blocks, "block", "blocks")}. Queries see them ${when}.`,
    );
    return EXIT.ok;
  }

  async #step(cursor: State["cursor"] | undefined): Promise<BackfillResponse> {
    const { url: base, tenant, http, request } = this.#job;
    const url = `${base.replace(/\/+$/, "")}${BACKFILL_PATH}`;
    const headers = {
      "content-type": "application/json",
      ...(tenant !== undefined && { "x-scope-orgid": tenant }),
    };
    const text = JSON.stringify({ ...request, cursor });
    // A wrong address is reported at once.
    const retriesMs = cursor === undefined ? [] : [...RETRIES_MS];
    const sinceMs = this.#machine.clock.monotonicMs();
    for (;;) {
      const answer = await http
        .request({ method: "POST", url, headers, text, accept: "*/*", timeoutMs: TIMEOUT_MS })
        .catch((error: unknown): HttpAnswer => ({ status: 0, body: errorMessage(error) }));
      const { status, body } = answer;
      const parsed = status === 200 ? RESPONSE.safeParse(tryParseJson(body)).data : undefined;
      if (parsed !== undefined) return parsed;
      const message = API_ERROR.safeParse(tryParseJson(body)).data?.error ?? body;
      const reason = status === 0 ? body : refusal({ status, body: message });
      if (status === 429) {
        await this.#wait(`Waiting: ${reason}`, BUSY_MS, sinceMs);
        continue;
      }
      if (status >= 400 && status < 500) throw new Refused(`${reason}${hintFor(answer)}`);
      const delayMs = retriesMs.shift();
      if (delayMs === undefined) throw new CommandError(`POST ${url}: ${reason}`);
      this.#note(`Retrying: ${reason}`);
      await this.#sleep(delayMs);
    }
  }

  async #load(): Promise<State | undefined> {
    const path = this.#stateFile;
    let bytes: Uint8Array;
    try {
      bytes = await this.#machine.fileSystem.readFile(path, NAMED_FILE_BYTES_MAX);
    } catch (error) {
      if ((error as { code?: unknown }).code === "ENOENT") return undefined;
      throw new CommandError(`${path}: ${errorMessage(error)}`);
    }
    const state = STATE.safeParse(tryParseJson(new TextDecoder().decode(bytes))).data;
    if (state?.job === this.#id) return state;
    throw new CommandError(
      `${path} is not the state of this backfill; delete it, or choose another --state-file`,
    );
  }

  async #save(state: State): Promise<void> {
    if (this.#job.request.dry_run) return;
    const bytes = new TextEncoder().encode(`${JSON.stringify(state)}\n`);
    await this.#machine.fileSystem.writeFileAtomic(this.#stateFile, bytes).catch((error) => {
      throw new CommandError(`cannot save the progress (--state-file): ${errorMessage(error)}`);
    });
  }

  /** Prints a text once. */
  #note(text: string): void {
    if (this.#notes.has(text) || this.#notes.size >= NOTES_MAX) return;
    this.#notes.add(text);
    this.#machine.err(printable(text));
    if (this.#notes.size === NOTES_MAX)
      this.#machine.err("warning: further warnings are not shown, and results may be incomplete");
  }

  async #wait(text: string, delayMs: number, sinceMs: number): Promise<void> {
    if (this.#machine.clock.monotonicMs() - sinceMs >= WAIT_MAX_MS)
      throw new CommandError(`Gave up after ${formatDuration(WAIT_MAX_MS)}. ${printable(text)}`);
    this.#note(text);
    await this.#sleep(delayMs);
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#machine.clock.after(delayMs, () => resolve()));
  }
}

function shareDone({ passes, interval_ms }: BackfillResponse, { cursor }: State): number {
  const { pass, first_ms, next_ms, last_ms } = cursor;
  return (pass + (next_ms - first_ms) / (last_ms - first_ms + interval_ms)) / passes.length;
}

function hintFor({ status, body }: HttpAnswer): string {
  if (status === 422) return "\nWith --allow-gaps, evaluations that fail are left out.";
  if (status !== 404 || body.includes("has no group")) return "";
  return "\n--url must be a Muninn ruler with -ruler.enable-api.";
}

function printable(text: string): string {
  return text.replaceAll(/\p{Cc}/gu, " ");
}

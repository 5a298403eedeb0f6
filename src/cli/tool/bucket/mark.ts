/** `muninn tool bucket mark`: what the compactor is to do with a block, or not to do. */
import { listTenant } from "../../../blocks/block-listing.ts";
import type { Action } from "../../../compactor/deletion/actions.ts";
import { Executor } from "../../../compactor/deletion/executor.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import type { Storage } from "./storage.ts";

export async function mark(
  storage: Storage,
  { tenant, blocks, as = "", details: evidence, remove }: BucketArguments,
  { clock, out, err }: CommandMachine,
): Promise<ExitCode> {
  const actions = blocks.flatMap((ulid) => actionOf(as, remove, { ulid, evidence }) ?? []);
  if (tenant === undefined || actions.length === 0) {
    throw new CommandError(
      "name a tenant, blocks, and --as=deletion or --as=no-compact or --as=no-downsample",
    );
  }
  const executor = new Executor({ ...storage, clock });
  const listed = (await listTenant(storage.bucket, tenant)).blocks;
  let code: ExitCode = EXIT.ok;
  for (const action of actions) {
    const { ulid } = action;
    if (listed.has(ulid) && (await executor.apply(tenant, action))) {
      out(`${ulid}: ${remove ? "no longer marked" : "marked"} "${as}"`);
    } else {
      err(`${ulid}: ${tenant} has no such block; nothing was marked`);
      code = EXIT.refused;
    }
  }
  return code;
}

function actionOf(
  as: string,
  remove: boolean,
  block: { readonly ulid: string; readonly evidence: string },
): Extract<Action, { ulid: string }> | undefined {
  const reason = "request";
  switch (as) {
    case "deletion":
      return remove
        ? { ...block, kind: "unmark", reason }
        : { ...block, kind: "mark", cause: { reason } };
    case "no-compact":
      return remove
        ? { ...block, kind: "allow-compaction" }
        : { ...block, kind: "no-compact", reason: "manual" };
    case "no-downsample":
      return { ...block, kind: remove ? "allow-downsampling" : "no-downsample" };
    default:
      return undefined;
  }
}

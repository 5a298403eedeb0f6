/** `muninn tool ring`: its verbs. */
import type { CommandMachine, ExitCode } from "../../command.ts";
import { ACCESS_HELP } from "../member-access.ts";
import { verbOf } from "../words.ts";
import { evict } from "./evict.ts";
import { list, status } from "./list.ts";
import { parseRingArguments, type RingArguments } from "./ring-arguments.ts";
import { verify } from "./verify.ts";
import { wait } from "./wait.ts";

type Verb = (ringArguments: RingArguments, machine: CommandMachine) => Promise<ExitCode>;

const VERBS: ReadonlyMap<string, Verb> = new Map<string, Verb>([
  ["list", list],
  ["status", status],
  ["evict", evict],
  ["verify", verify],
  ["wait", wait],
]);

export const RING_HELP = `Usage: muninn tool ring <list|status|evict|verify|wait> [flags]

  list      list every instance: state, zone, address, heartbeat, tokens, share of the ring
  status    summarise the ring: states, zones, quorum
  evict     remove a permanently lost instance from all its rings
  verify    exit with status 1 and the reasons if something is wrong with the ring
  wait      wait until the member is ready and the next ingester may be restarted

For all of them:
  --url=URL            HTTP address of a member (default http://localhost:8080, or MUNINN_URL, with commas for several).
                       May be repeated: the first one that responds is used; evict and wait wait for all of them, verify compares them.
  --ring-name=NAME     ingester (default), distributor, store-gateway, compactor, querier, ruler, sidecar; not for wait.
                       Without it, evict clears every ring except the sidecars'.
  --json               JSON on standard output

For evict:
  --instance-id=ID     the instance, as list shows it
  --address=HOST:PORT  its address, as list shows it: nothing is changed if it differs
  --force              evict even if it is alive or quorum would be lost
  --dry-run            print what would happen, and change nothing
  --timeout=30s        how long to wait for the change to reach all members given with --url

For wait:
  --ready              wait only until the member is ready, which needs no token
  --timeout=30m        how long to wait before exiting with status 1

${ACCESS_HELP}

Exit status: 0 done, or nothing is wrong; 1 refused, or something is wrong; 2 the command could not be run.`;

export async function ringTool(
  argv: readonly string[],
  machine: CommandMachine,
): Promise<ExitCode> {
  const [verb = "", ...rest] = argv;
  const run = verbOf(VERBS, verb, RING_HELP);
  return await run(await parseRingArguments(verb, rest, machine), machine);
}

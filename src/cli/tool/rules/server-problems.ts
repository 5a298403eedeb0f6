/** What the configuration API refuses in a valid group, as far as that can be told without a server. */
import { errorMessage } from "../../../base/errors.ts";
import { checkSources } from "../../../ruler/api/admission.ts";
import { BODY_BYTES_MAX, dotNameProblem } from "../../../ruler/api/config-protocol.ts";
import { parseRuleGroup } from "../../../ruler/rules/parse.ts";
import { printRuleGroup } from "../../../ruler/rules/print.ts";
import type { ValidationOptions } from "../../../ruler/rules/validate.ts";
import { groupTitle, type LocalGroup } from "./rule-files.ts";

export interface ServerSettings extends ValidationOptions {
  readonly federationEnabled: boolean;
  readonly nameBytesMax: number;
}

export function serverProblems(groups: readonly LocalGroup[], settings: ServerSettings): string[] {
  return groups.flatMap((one) => {
    const problem = one.group.rules.length === 0 ? undefined : problemOf(one, settings);
    return problem === undefined ? [] : `${one.file}: ${groupTitle(one)}: ${problem}`;
  });
}

function problemOf({ namespace, group }: LocalGroup, settings: ServerSettings): string | undefined {
  const { federationEnabled, nameBytesMax } = settings;
  if ([namespace, group.name].some((name) => Buffer.byteLength(name) > nameBytesMax))
    return `the name of a namespace or group may have at most ${nameBytesMax} bytes`;
  if (!federationEnabled && group.sourceTenants.length > 0)
    return "source_tenants needs -ruler.tenant-federation.enabled; if the server has it, pass --tenant-federation";
  try {
    checkSources(group, undefined, { federationEnabled, sourceTenantsMax: 0 });
  } catch (error) {
    return errorMessage(error);
  }
  const body = printRuleGroup(group);
  if (Buffer.byteLength(body) > BODY_BYTES_MAX)
    return `the group is larger than ${BODY_BYTES_MAX} bytes; split it`;
  // The API parses less of one group than the tool does of a file.
  const parsed = parseRuleGroup(body, settings);
  return parsed.ok ? dotNameProblem(namespace, group) : parsed.problems.join("\n");
}

/** `muninn tool bucket lifecycle`: prints, checks and writes the S3 rules that make years of data cheap. */
import { formatNumberOf } from "../../../ui/format.ts";
import { CommandError, type CommandMachine, EXIT, type ExitCode } from "../../command.ts";
import { harmless } from "../table.ts";
import type { BucketArguments } from "./bucket-arguments.ts";
import { lifecycleFindings, wantedRule, withWantedRule } from "./lifecycle-rules.ts";
import type { Storage } from "./storage.ts";

export async function lifecycle(
  { config, logger }: Storage,
  { print, apply }: BucketArguments,
  machine: CommandMachine,
): Promise<ExitCode> {
  const { storage } = config;
  const { out } = machine;
  const place = storage.storagePrefix === "" ? "" : `${storage.storagePrefix}/`;
  if (print) {
    out(JSON.stringify({ Rules: [wantedRule(place)] }, null, 2));
    return EXIT.ok;
  }
  if (storage.backend !== "s3") {
    throw new CommandError("only S3 has lifecycle rules, and blocks_storage.backend is not s3");
  }
  const { openLifecycle } = await import("./system-bucket.ts");
  const rules = openLifecycle(config, machine, logger);
  try {
    let now = await rules.read();
    if (apply) {
      await rules.write(withWantedRule(now, place));
      now = await rules.read();
      out(`written; the bucket has ${formatNumberOf(now.length, "rule", "rules")}`);
    }
    const findings = lifecycleFindings(now, place);
    for (const { kind, text } of findings) out(`problem (${kind}): ${harmless(text)}`);
    if (findings.length === 0) out("ok: old blocks become cheaper, and all of them can be read");
    else if (!apply) out("--apply writes the rule that --print shows, and preserves other rules");
    return findings.length === 0 ? EXIT.ok : EXIT.refused;
  } finally {
    await rules.close();
  }
}

/** Writes errors.md, input-limits.md, metrics.md and tools.md in docs/reference from the program itself: `node tools/generate-docs.ts`. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { errorsPage } from "./docs/errors-page.ts";
import { inputLimitsPage } from "./docs/input-limits.ts";
import { metricsPage } from "./docs/metrics-page.ts";
import { toolsPage } from "./docs/tools-page.ts";

const docs = join(import.meta.dirname, "../docs/reference");
await writeFile(join(docs, "errors.md"), errorsPage());
await writeFile(join(docs, "input-limits.md"), inputLimitsPage());
await writeFile(join(docs, "metrics.md"), await metricsPage());
await writeFile(join(docs, "tools.md"), await toolsPage());

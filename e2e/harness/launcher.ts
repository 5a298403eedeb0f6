import { join } from "node:path";

export const LAUNCHER = join(import.meta.dirname, "../../bin/muninn.js");

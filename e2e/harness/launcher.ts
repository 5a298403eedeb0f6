import { join } from "node:path";

export const SOURCE_LAUNCHER = join(import.meta.dirname, "../../bin/muninn.js");

/** Under `npm run test:e2e` this is the bundle (e2e/setup.ts). */
export const LAUNCHER = process.env["MUNINN_LAUNCHER"] ?? SOURCE_LAUNCHER;

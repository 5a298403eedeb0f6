/** Optional test data that is not kept in this repository. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";

const DEFAULT_ROOT = resolve(import.meta.dirname, "../../../shared");

export interface Corpus {
  readonly folder: string;
  /** For the `skip` option of a test. `.ci/run` accepts this reason and no other. */
  readonly skip: string | false;
}

function corpus(variable: string, defaultFolder: string): Corpus {
  const given = process.env[variable];
  const folder = given ? resolve(given) : resolve(DEFAULT_ROOT, defaultFolder);
  return { folder, skip: !existsSync(folder) && `corpus absent: set ${variable} to its folder` };
}

/** The `.test` files of promqltest in Prometheus 3.14. */
export const PROMQL_SCRIPTS = corpus("PROMQL_SCRIPTS", "promqltest-3.14");
/** A second recording of the memberlist sessions in test/gossip/testdata. */
export const MEMBERLIST_TRANSCRIPTS = corpus("MEMBERLIST_TRANSCRIPTS", "testdata/memberlist");
/** Configuration files of Mimir's users, as `*.yaml`. */
export const MIMIR_CONFIGS = corpus("MIMIR_CONFIGS", "testdata/mimir-configs");
/** Public Prometheus rule files, as `*.yaml`. */
export const RULE_FILES = corpus("RULE_FILES", "testdata/rules");

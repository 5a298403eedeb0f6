import type { Matcher } from "../../../model/matchers.ts";

export interface BlockArguments {
  readonly target: string | undefined;
  readonly top: number;
  readonly matchers: readonly Matcher[];
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

export interface BlockArguments {
  readonly target: string | undefined;
  readonly top: number;
  readonly match: string | undefined;
  readonly minTimeMs: number;
  readonly maxTimeMs: number;
}

export interface Fault {
  /** The YAML path that is best changed. */
  readonly key: string;
  readonly message: string;
  /** The other YAML path, whose place is told when `key` itself was not set. */
  readonly other?: string;
}

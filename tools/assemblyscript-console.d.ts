/** AssemblyScript's types declare a global `console` with only `log`, which hides Node's. */
declare namespace console {
  function error(...parts: unknown[]): void;
  function warn(...parts: unknown[]): void;
}

import type { TestContext } from "node:test";

type Method = (...args: never[]) => unknown;

/** Until the test ends, calls of the method go to `fault`, which is given the real method and the arguments. */
export function injectFault<Name extends string, Target extends Record<Name, Method>>(
  t: TestContext,
  prototype: Target,
  name: Name,
  fault: (real: Target[Name], ...args: Parameters<Target[Name]>) => ReturnType<Target[Name]>,
): void {
  const real = prototype[name];
  t.mock.method(
    prototype as Record<string, Method>,
    name as string,
    function (this: Target, ...args: never[]) {
      return fault(real.bind(this) as Target[Name], ...(args as Parameters<Target[Name]>));
    },
  );
}

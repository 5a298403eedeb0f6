/**
 * Node's test runner follows every promise with an async hook, to know in which test a `test()` call or an uncaught error occurs.
 * That nearly doubles the time of tests that await a lot. Without it, an uncaught error still fails the run.
 */
import { createHook } from "node:async_hooks";

type Hook = ReturnType<typeof createHook>;

/** The hook that the first call of the runner enables. Undefined if the runner has none. */
export function runnerHookOf(firstCall: () => void): Hook | undefined {
  const prototype: Hook = Object.getPrototypeOf(createHook({}));
  const enable = Reflect.get(prototype, "enable");
  const enabled: Hook[] = [];
  prototype.enable = function (this: Hook) {
    enabled.push(this);
    return enable.call(this);
  };
  try {
    firstCall();
  } finally {
    prototype.enable = enable;
  }
  return enabled[0];
}

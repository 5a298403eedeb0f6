/**
 * V8 spends 300 bytes on each export of each instance. This build step replaces a module's exported functions by a few dispatchers,
 * whose first argument selects the function. It runs after the optimizer, which would inline all functions into them.
 */
import binaryen from "assemblyscript/binaryen";
import type { Dispatch } from "../src/kernel/host/module.ts";

interface Callee {
  readonly name: string;
  readonly internalName: string;
  readonly params: readonly binaryen.Type[];
  readonly result: binaryen.Type;
}

export function joinExports(binary: Uint8Array): { binary: Uint8Array; dispatch: Dispatch } {
  const module = binaryen.readBinary(binary);
  module.setFeatures(binaryen.Features.All);
  const dispatch: Dispatch = {};
  const groups = Map.groupBy(exportedFunctions(module), signatureClass);
  for (const [dispatcher, callees] of [...groups.values()].entries()) {
    for (const [selector, { name }] of callees.entries()) {
      module.removeExport(name);
      dispatch[name] = [dispatcher, selector];
    }
    addDispatcher(module, String(dispatcher), callees);
  }
  if (!module.validate()) throw new Error("the module with dispatchers is invalid");
  return { binary: module.emitBinary(), dispatch };
}

function exportedFunctions(module: binaryen.Module): Callee[] {
  return Array.from({ length: module.getNumExports() }, (_, index) =>
    binaryen.getExportInfo(module.getExportByIndex(index)),
  )
    .filter(({ kind }) => kind === binaryen.ExternalFunction)
    .map(({ name, value }) => {
      const { params, results } = binaryen.getFunctionInfo(module.getFunction(value));
      return { name, internalName: value, params: binaryen.expandType(params), result: results };
    });
}

/** JavaScript may leave out trailing i32 arguments, and every result but an i64 is a number to it. */
function signatureClass({ params, result }: Callee): string {
  const required = params.slice(0, params.findLastIndex((type) => type !== binaryen.i32) + 1);
  return [result === binaryen.i64, required].join();
}

function addDispatcher(module: binaryen.Module, name: string, callees: readonly Callee[]): void {
  const longest = callees.reduce((a, b) => (b.params.length > a.params.length ? b : a));
  const labels = callees.map((callee) => callee.name);
  let body = module.switch(labels, longest.name, module.local.get(0, binaryen.i32));
  for (const callee of callees) {
    body = module.block(null, [module.block(callee.name, [body]), returnOf(module, callee)]);
  }
  const params = binaryen.createType([binaryen.i32, ...longest.params]);
  const result = longest.result === binaryen.i64 ? binaryen.i64 : binaryen.f64;
  module.addFunction(
    `dispatch/${name}`,
    params,
    result,
    [],
    module.block(null, [body, module.unreachable()], result),
  );
  module.addFunctionExport(`dispatch/${name}`, name);
}

function returnOf(module: binaryen.Module, callee: Callee): binaryen.ExpressionRef {
  const args = callee.params.map((type, index) => module.local.get(index + 1, type));
  const call = module.call(callee.internalName, args, callee.result);
  if (callee.result === binaryen.none) {
    return module.block(null, [call, module.return(module.f64.const(0))]);
  }
  return module.return(callee.result === binaryen.i32 ? module.f64.convert_s.i32(call) : call);
}

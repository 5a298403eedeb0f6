/**
 * JavaScript sees every 32-bit WebAssembly result as signed, so an address above 2 GiB would arrive negative. This compiler step
 * makes each export that returns `usize` or `u32` return it as an f64, so that no caller has to convert.
 */
import { Function as CompiledFunction, type Program } from "assemblyscript";
import binaryen from "assemblyscript/binaryen";

export class UnsignedResults {
  /** Set by the compiler. */
  declare readonly program: Program;

  afterCompile(module: binaryen.Module): void {
    const exported = Array.from({ length: module.getNumExports() }, (_, index) =>
      binaryen.getExportInfo(module.getExportByIndex(index)),
    );
    for (const { kind, name, value } of exported) {
      if (kind !== binaryen.ExternalFunction) continue;
      const source = this.program.instancesByName.get(value);
      if (!(source instanceof CompiledFunction)) throw new Error(`no signature for export ${name}`);
      if (!["usize", "u32"].includes(source.signature.returnType.toString())) continue;
      const { params } = binaryen.getFunctionInfo(module.getFunction(value));
      const args = binaryen.expandType(params).map((type, index) => module.local.get(index, type));
      const body = module.f64.convert_u.i32(module.call(value, args, binaryen.i32));
      module.addFunction(`unsigned/${name}`, params, binaryen.f64, [], body);
      module.removeExport(name);
      module.addFunctionExport(`unsigned/${name}`, name);
    }
  }
}

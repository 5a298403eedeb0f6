/** The syntax tree of a template. Offsets are where Go reports an error in the node. */
import { quoteGo } from "../../promql/syntax/go-text.ts";

export type Statement =
  | { readonly kind: "text"; readonly offset: number; readonly text: string }
  | { readonly kind: "break" | "continue"; readonly offset: number }
  | Pipeline
  | Branch
  | TemplateCall;

export interface Branch {
  readonly kind: "if" | "with" | "range";
  readonly offset: number;
  readonly pipeline: Pipeline;
  readonly body: readonly Statement[];
  readonly otherwise: readonly Statement[];
}

export interface TemplateCall {
  readonly kind: "template";
  readonly offset: number;
  readonly name: string;
  readonly pipeline: Pipeline | undefined;
}

export interface Pipeline {
  readonly kind: "pipeline";
  readonly offset: number;
  readonly variables: readonly string[];
  /** `=`, not `:=`. */
  readonly assigns: boolean;
  readonly commands: readonly Command[];
}

export interface Command {
  readonly kind: "command";
  readonly offset: number;
  readonly head: Operand;
  readonly args: readonly Operand[];
}

export type Operand =
  | { readonly kind: "dot"; readonly offset: number }
  | { readonly kind: "function"; readonly offset: number; readonly name: string }
  | { readonly kind: "variable"; readonly offset: number; readonly name: string }
  | Literal
  | Chain
  | Pipeline;

export interface Literal {
  readonly kind: "literal";
  readonly offset: number;
  readonly text: string;
  /** Undefined is `nil`. */
  readonly value: string | number | bigint | boolean | undefined;
}

export interface Chain {
  readonly kind: "chain";
  readonly offset: number;
  readonly receiver: Operand;
  readonly fields: readonly string[];
}

/** What an error message can point at. */
export type Located = Operand | Command | TemplateCall;

export function nodeText(node: Located): string {
  switch (node.kind) {
    case "dot":
      return ".";
    case "function":
    case "variable":
      return node.name;
    case "literal":
      return node.text;
    case "chain":
      return `${node.receiver.kind === "dot" ? "" : operandText(node.receiver)}.${node.fields.join(".")}`;
    case "command":
      return [node.head, ...node.args].map(operandText).join(" ");
    case "pipeline": {
      const operator = node.assigns ? "=" : ":=";
      const start = node.variables.length === 0 ? "" : `${node.variables.join(", ")} ${operator} `;
      return start + node.commands.map(nodeText).join(" | ");
    }
    case "template":
      return `{{template ${quoteGo(node.name)}${node.pipeline ? ` ${nodeText(node.pipeline)}` : ""}}}`;
  }
}

function operandText(node: Operand): string {
  return node.kind === "pipeline" ? `(${nodeText(node)})` : nodeText(node);
}

/** Edits the text of a credentials file. Comments stay, and the result is checked as the server will. */

import {
  type Document,
  isCollection,
  isMap,
  isNode,
  isScalar,
  isSeq,
  type Node,
  parseDocument,
  visit,
  type YAMLSeq,
} from "yaml";
import { withoutLoneCr } from "../../../base/file-text.ts";
import { parseCredentials } from "../../../http/auth/credentials-file.ts";

/** These throw an Error that names the line and the field. `places` are indexes into the list. */
export function withEntry(text: string, entry: object): string {
  return edited(text.trim() === "" ? "credentials: []" : text, (list, document) => {
    const node = document.createNode(entry);
    visit(node, { Seq: (_key, items) => void Object.assign(items, { flow: true }) });
    list.flow = false;
    list.add(node);
  });
}

export function withoutEntries(text: string, places: readonly number[]): string {
  return edited(text, (list, document) => {
    for (const place of places.toReversed()) {
      const entry = detached(list, place, document);
      list.delete(place);
      // A comment around an entry may be about its neighbours too.
      const next = list.items[place];
      const around = [entry.commentBefore, entry.comment];
      if (isNode(next)) next.commentBefore = joined([...around, next.commentBefore]);
      else list.comment = joined([...around, list.comment]);
    }
    if (list.items.length > 0) return;
    // The library would write these in place of the empty list.
    document.comment = joined([list.commentBefore, list.comment, document.comment]);
    document.set("credentials", document.createNode([]));
  });
}

/** `expires` undefined: never. */
export function withExpiry(
  text: string,
  places: readonly number[],
  expires: string | undefined,
): string {
  return edited(text, (list, document) => {
    for (const place of places) {
      const entry = detached(list, place, document);
      if (!isMap(entry)) throw new Error("the entry is an alias; write it out first");
      if (expires === undefined) entry.delete("expires");
      else entry.set("expires", expires);
    }
  });
}

function edited(text: string, change: (list: YAMLSeq, document: Document) => void): string {
  parseCredentials(text);
  const document = parseDocument(withoutLoneCr(text), { schema: "failsafe" });
  const list = document.get("credentials");
  if (!isSeq(list)) throw new Error("`credentials` is not written as a list");
  change(list, document);
  const result = document.toString({ lineWidth: 0, flowCollectionPadding: false });
  parseCredentials(result);
  return result;
}

/** The entry, after others that refer to a part of it have got copies, so that a change of it leaves them as they are. */
function detached(list: YAMLSeq, place: number, document: Document): Node {
  const entry = list.items[place] as Node;
  const own = new Set<unknown>();
  visit(entry, { Node: (_key, node) => void own.add(node) });
  visit(document, {
    Alias: (_key, alias) => {
      const target = alias.resolve(document);
      if (target === undefined || !own.has(target)) return undefined;
      const copy = target.clone() as Node;
      visit(copy, {
        Node: (_inner, node) => {
          if (isScalar(node) || isCollection(node)) delete node.anchor;
        },
      });
      return Object.assign(copy, { comment: alias.comment, commentBefore: alias.commentBefore });
    },
  });
  return entry;
}

function joined(comments: readonly (string | null | undefined)[]): string | null {
  return comments.filter(Boolean).join("\n") || null;
}

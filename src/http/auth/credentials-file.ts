/** Reads the file of `-auth.credentials-file` (docs/operate/security.md). */

import { type Document, isNode, LineCounter, parseDocument } from "yaml";
import * as z from "zod";
import { toDotPath } from "zod/v4/core";
import { errorMessage } from "../../base/errors.ts";
import {
  findIndentingTab,
  findOddSpace,
  withoutLoneCr,
  yamlErrorText,
} from "../../base/file-text.ts";
import { shortDigest } from "../../base/short-digest.ts";
import { expandYaml } from "../../base/yaml-expand.ts";
import { SETTINGS_FILE, settingsSizeProblem } from "../../base/yaml-tokens.ts";
import { joinedSelectors, type Selectors } from "../../model/label-policy.ts";
import { parseAnySelector } from "../../promql/syntax/series-selector.ts";
import { SCOPES, type Scope } from "../access.ts";
import { ALL_TENANTS, parseTenant } from "../tenancy.ts";
import { parseTimeMs } from "../time-parameter.ts";
import { digestOf, idOf, type SecretHash, tryParseHash } from "./secret-hash.ts";

export { ALL_TENANTS };

export interface Caller {
  readonly name: string;
  readonly scopes: ReadonlySet<Scope>;
  /** May hold ALL_TENANTS. */
  readonly tenants: ReadonlySet<string>;
  /** Absent: it sees all series of its tenants. */
  readonly selectors?: Selectors;
}

export interface Credential extends Caller {
  readonly hash: SecretHash;
  /** As the file has them. */
  readonly selectorTexts: readonly string[];
  /** Infinity: never. */
  readonly expiresMs: number;
  /** The file has a fault that hides what its entry now allows (faulty-file.ts). */
  readonly isInDoubt?: true;
}

/** It has the fields of an entry that are valid by themselves. */
export type EntryFields = {
  readonly [Field in keyof Credential]?: Credential[Field] | undefined;
} & { readonly isValid: boolean };

/** May open the status pages. */
export function isOperator({ scopes, tenants }: Caller): boolean {
  return scopes.has("admin") && tenants.has(ALL_TENANTS);
}

/** An RFC 3339 time, or a date, which stands for its start in UTC. */
export function parseExpiryMs(text: string): number | undefined {
  if (!/^\d{4}-/.test(text)) return undefined;
  return parseTimeMs(text.includes("T") ? text : `${text}T00:00:00Z`);
}

/** Equal for files that admit the same requests, whatever their comments and order. */
export function credentialsDigest(credentials: readonly Credential[]): string {
  const entries = credentials.map(({ name, hash, tenants, scopes, selectorTexts, expiresMs }) =>
    JSON.stringify([
      name,
      idOf(hash),
      expiresMs,
      [tenants, scopes, selectorTexts].map((list) => [...list].sort()),
    ]),
  );
  return shortDigest(entries.sort());
}

const EMPTY_DIGEST = digestOf("");

// No message quotes a hash: somebody may have put the secret itself there.
const HASH = z.string().transform((text, context) => {
  const hash = tryParseHash(text);
  const isEmpty = hash?.kind === "sha256" && hash.digest === EMPTY_DIGEST;
  if (hash !== undefined && !isEmpty) return hash;
  const message = isEmpty
    ? "is the hash of an empty secret"
    : "is not a hash that `muninn tool credential` prints (sha256:… or $scrypt$…)";
  context.addIssue({ code: "custom", message });
  return z.NEVER;
});

const TENANT = z.string().superRefine((text, context) => {
  const parsed = parseTenant(text);
  if (parsed.kind === "tenant") return;
  const message = parsed.kind === "invalid" ? parsed.message : "is empty";
  context.addIssue({ code: "custom", message });
});

const SELECTOR = z
  .string({ error: `must be a selector in quotes, such as '{namespace="a"}'` })
  .transform((text, context) => {
    try {
      return { text, parsed: parseAnySelector(text, (reason) => new Error(reason)) };
    } catch (error) {
      context.addIssue({ code: "custom", message: errorMessage(error) });
      return z.NEVER;
    }
  });

const EXPIRY = z.string().transform((text, context) => {
  const timeMs = parseExpiryMs(text);
  if (timeMs !== undefined) return timeMs;
  context.addIssue({
    code: "custom",
    message: "must be like 2030-01-31 or 2030-01-31T12:00:00Z, or be left out",
  });
  return z.NEVER;
});

const ENTRY = z.strictObject({
  name: z.string().regex(/^[\w.@-]{1,128}$/, "must be 1 to 128 letters, digits and _.@-"),
  hash: HASH,
  tenants: z.array(TENANT).min(1, `must name a tenant, or "${ALL_TENANTS}" for all`),
  scopes: z.array(z.enum(SCOPES)).min(1, `must name at least one of ${SCOPES.join(", ")}`),
  selectors: z.array(SELECTOR).min(1, "must have a selector, or be left out").optional(),
  expires: EXPIRY.default(Infinity),
});

const FILE = z.strictObject({ credentials: z.array(ENTRY) });
const ANY_ENTRIES = z.strictObject({
  credentials: z.array(z.record(z.string(), z.unknown()).catch({})),
});

/** Throws an Error that names the line and the field. */
export function parseCredentials(rawText: string): Credential[] {
  const text = withoutLoneCr(rawText);
  const tooLarge = settingsSizeProblem(text);
  if (tooLarge !== undefined) throw new Error(tooLarge);
  try {
    return parse(text);
  } catch (error) {
    // No field admits an invisible character, so one outside the comments is the likely cause.
    const bare = text.replaceAll(/(?<=^|[ \t])#.*/gm, "");
    const oddity = findIndentingTab(bare) ?? findOddSpace(bare, 0, bare.length);
    if (oddity === undefined) throw error;
    const line = bare.slice(0, oddity.offset).split("\n").length;
    throw new Error(`line ${line}: ${oddity.message}`, { cause: error });
  }
}

/** Returns undefined if the text has no list of entries that can be read. */
export function readableEntries(text: string): EntryFields[] | undefined {
  let entries: Record<string, unknown>[];
  try {
    if (settingsSizeProblem(text) !== undefined) return undefined;
    entries = ANY_ENTRIES.parse(
      documentOf(withoutLoneCr(text), new LineCounter()).toJS(),
    ).credentials;
  } catch {
    return undefined;
  }
  const { shape } = ENTRY;
  return entries.map((entry) => {
    const tenants = shape.tenants.safeParse(entry["tenants"]).data;
    const scopes = shape.scopes.safeParse(entry["scopes"]).data;
    const selectors = shape.selectors.safeParse(entry["selectors"]).data;
    return {
      isValid:
        ENTRY.safeParse(entry).success && !(selectors && scopes?.some((one) => one !== "read")),
      name: shape.name.safeParse(entry["name"]).data,
      hash: shape.hash.safeParse(entry["hash"]).data,
      tenants: tenants && new Set(tenants),
      scopes: scopes && new Set(scopes),
      selectors: selectors && joinedSelectors(selectors.map(({ parsed }) => parsed)),
      selectorTexts: selectors?.map((one) => one.text),
      expiresMs: shape.expires.safeParse(entry["expires"]).data,
    };
  });
}

function documentOf(text: string, lineCounter: LineCounter): Document {
  // "failsafe": a tenant or a name such as 007 stays text.
  const document = parseDocument(text, {
    schema: "failsafe",
    lineCounter,
    prettyErrors: false,
    uniqueKeys: false,
  });
  const [syntax] = document.errors;
  if (syntax !== undefined) {
    throw new Error(`line ${lineCounter.linePos(syntax.pos[0]).line}: ${yamlErrorText(syntax)}`);
  }
  if (document.contents === null) {
    throw new Error("the file is empty; write `credentials: []` to deny all access");
  }
  const expansion = { bytesMax: SETTINGS_FILE.expandedBytesMax, quotesNames: false };
  const [problem] = expandYaml([document], expansion);
  if (problem !== undefined) {
    throw new Error(`line ${lineCounter.linePos(problem.offset).line}: ${problem.message}`);
  }
  return document;
}

function parse(text: string): Credential[] {
  const lineCounter = new LineCounter();
  const document = documentOf(text, lineCounter);
  const faultAt = (path: readonly PropertyKey[], message: string): Error => {
    const node = path
      .map((_, index) => document.getIn(path.slice(0, index + 1), true))
      .findLast(isNode);
    const { line } = lineCounter.linePos(node?.range?.[0] ?? 0);
    return new Error(`line ${line}: ${toDotPath([...path]) || "the file"}: ${message}`);
  };
  const parsed = FILE.safeParse(document.toJS());
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    throw faultAt(issue?.path ?? [], issue?.message ?? "is invalid");
  }
  const digests = new Set<string>();
  return parsed.data.credentials.map(
    ({ name, hash, tenants, scopes, selectors, expires }, index) => {
      if (hash.kind === "sha256") {
        if (digests.has(hash.digest)) {
          throw faultAt(["credentials", index, "hash"], "an earlier credential has the same token");
        }
        digests.add(hash.digest);
      }
      const credential = {
        name,
        hash,
        tenants: new Set(tenants),
        scopes: new Set(scopes),
        selectorTexts: selectors?.map(({ text }) => text) ?? [],
        expiresMs: expires,
      };
      if (selectors === undefined) return credential;
      if (scopes.some((scope) => scope !== "read")) {
        const message =
          "selectors limit only reads, so other scopes need a credential of their own";
        throw faultAt(["credentials", index, "scopes"], message);
      }
      return { ...credential, selectors: joinedSelectors(selectors.map(({ parsed }) => parsed)) };
    },
  );
}

/** The class of each setting that the operator gave, and the errors and warnings that follow from it. */
import { whyInert } from "../base/options/option.ts";
import type { Setting, Settings } from "./setting.ts";

export interface Classified {
  readonly class: "honoured" | "not applicable" | "refused";
  readonly name: string;
  readonly where: string;
  /** Empty if it is honoured. */
  readonly reason: string;
}

/** A runtime file may set the same key for thousands of tenants. */
const NAMES_IN_WARNING_MAX = 100;

export function classify({ settings, unhonoured }: Settings): Classified[] {
  return [
    ...settings.map(({ option, name, where }): Classified => {
      const reason = whyInert(option) ?? "";
      return { class: reason === "" ? "honoured" : "not applicable", name, where, reason };
    }),
    ...unhonoured.map(({ row: { verdict, reason }, name, where }): Classified => {
      return { class: verdict === "refused" ? "refused" : "not applicable", name, where, reason };
    }),
  ];
}

export function refusals({ unhonoured }: Settings): string[] {
  return unhonoured
    .filter(({ row }) => row.verdict === "refused")
    .map(({ where, name, row }) => `${where}: ${name}: ${row.reason}`);
}

/** One warning for each thing that the operator loses, and one for all the tuning that is ignored. */
export function unhonouredWarnings({ unhonoured }: Settings): string[] {
  const names = (list: Settings["unhonoured"]): string => listed(list.map(({ name }) => name));
  const warned = unhonoured.filter(({ row }) => row.verdict === "warned");
  const warnings = [...Map.groupBy(warned, ({ row }) => row.reason)].map(
    ([reason, list]) => `${reason}. Ignored: ${names(list)}`,
  );
  const ignored = unhonoured.filter(({ row }) => row.verdict === "ignored");
  if (ignored.length === 0) return warnings;
  return [
    ...warnings,
    `Mimir settings that do not apply to Muninn are ignored ("muninn tool config check" says why): ${names(ignored)}`,
  ];
}

/** Declared options that do nothing. They warn also when set to the default, which does not happen either. */
export function inertWarnings(settings: readonly Setting[]): string[] {
  const inert = settings.filter(({ option }) => whyInert(option) !== undefined);
  const groups = Map.groupBy(inert, ({ option }) => option.waitsFor ?? option);
  return [...groups].map(([cause, list]) => {
    if (typeof cause === "string") {
      const names = listed(list.map(({ name, where }) => `${name} (${where})`));
      return `read and checked, but without effect until this version has the feature "${cause}": ${names}`;
    }
    const names = listed(list.map(({ name, where }) => `${where}: ${name}`));
    return `${names}: has no effect: ${cause.noEffect}`;
  });
}

function listed(names: readonly string[]): string {
  const distinct = [...new Set(names)];
  const more = distinct.length - NAMES_IN_WARNING_MAX;
  return distinct.slice(0, NAMES_IN_WARNING_MAX).join(", ") + (more > 0 ? ` and ${more} more` : "");
}

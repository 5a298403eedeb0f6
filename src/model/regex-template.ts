import type { Matcher } from "re2js";

/**
 * Go's regexp.Expand after a match: $name, $1, ${name}, and $$ for a dollar sign. Names are as long
 * as possible. `checkLength` may throw to stop a result that grows too long.
 */
export function expandTemplate(
  template: string,
  match: Matcher,
  checkLength?: (length: number) => void,
): string {
  let length = template.length;
  return template.replaceAll(
    /\$(?:\$|\{(\w+)\}|(\w+))/g,
    (whole, braced?: string, plain?: string) => {
      if (whole === "$$") return "$";
      const text = groupText(match, braced ?? plain ?? "");
      length += text.length;
      checkLength?.(length);
      return text;
    },
  );
}

function groupText(match: Matcher, group: string): string {
  if (/^(?:0|[1-9]\d*)$/.test(group)) {
    return Number(group) <= match.groupCount() ? (match.group(Number(group)) ?? "") : "";
  }
  try {
    return match.group(group) ?? "";
  } catch {
    // A name that the pattern does not have.
    return "";
  }
}

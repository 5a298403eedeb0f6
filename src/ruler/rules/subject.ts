/** How messages name a group or rule. */

const NAME_SHOWN_MAX = 200;

export function subjectText(group: string, rule?: number, ruleName = ""): string {
  const groupText = `group ${quoted(group)}`;
  if (rule === undefined) return groupText;
  return `${groupText}, rule ${rule + 1}${ruleName === "" ? "" : ` (${quoted(ruleName)})`}`;
}

export function quoted(text: string): string {
  return JSON.stringify(text.length > NAME_SHOWN_MAX ? `${text.slice(0, NAME_SHOWN_MAX)}…` : text);
}

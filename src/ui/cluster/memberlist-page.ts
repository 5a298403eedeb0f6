/** The gossip cluster as this process sees it: members, what they hold together, and what was said of late. */

import type { FastifyReply, FastifyRequest } from "fastify";
import { OpError } from "../../base/errors.ts";
import type { HistoryEntry } from "../../gossip/kv/history.ts";
import type { KeyStatus } from "../../gossip/kv/kv-store.ts";
import { wantsJson } from "../../http/accept.ts";
import { requestParameters } from "../../http/parameters.ts";
import { FormGuard, TOKEN_FIELD } from "../form-guard.ts";
import {
  formatAgo,
  formatBytes,
  formatCount,
  formatDuration,
  formatNumberOf,
  formatTime,
  rfc3339,
} from "../format.ts";
import { type Html, html } from "../html.ts";
import { sendPage } from "../layout.ts";
import { redirectTo } from "../links.ts";
import type { FormHandlers, FormPagesOptions, PageHandler } from "../page-handler.ts";
import { MEMBERLIST_PATH } from "../paths.ts";
import { type Column, compareCells, sortedTable } from "../sorted-table.ts";
import type { MemberlistPageSource, MemberlistStatus, MemberView } from "./memberlist-source.ts";

/** Of a value, in the page; JSON has all of it. */
const VALUE_CHARACTERS_MAX = 100_000;
const MESSAGES_SHOWN = 200;
/** The HA tracker has a key for each pair. */
const KEYS_SHOWN = 500;
const UNBOUNDED_ROWS_MAX = 25;
/** The rest of a member's metadata is for other members, and in the JSON. */
const META_TITLES = { role: "Role", zone: "Zone", ingester: "Ingester" };

export function memberlistHandlers(
  { frame, formKey }: FormPagesOptions,
  source: MemberlistPageSource,
): FormHandlers {
  const guard = new FormGuard(formKey);
  const get: PageHandler = (request, reply) => {
    const key = requestParameters(request).get("viewKey");
    if (wantsJson(request)) return sendJson(source, reply, key);
    return sendPage(reply, frame, {
      title: "Memberlist",
      body:
        key === null
          ? memberlistPage(source, requestParameters(request), guard)
          : valuePage(source, key),
      isLive: true,
      isWide: true,
    });
  };
  const post: PageHandler = (request, reply) => {
    clearHistory(source, guard, request);
    if (wantsJson(request)) return reply.send({ cleared: "history" });
    return redirectTo(reply, frame.pathPrefix, MEMBERLIST_PATH);
  };
  return { get, post };
}

/** `POST clear=history` */
function clearHistory(
  source: MemberlistPageSource,
  guard: FormGuard,
  request: FastifyRequest,
): void {
  const parameters = requestParameters(request);
  if (parameters.get("clear") !== "history") {
    throw new OpError("bad-request", "the form must say clear=history");
  }
  if (guard.isStale(request, parameters.get(TOKEN_FIELD), "memberlist", "clear")) {
    throw new OpError(
      "cross-site-request",
      "the page was out of date; nothing was done: reload it",
    );
  }
  source.clearHistory();
}

function sendJson(
  source: MemberlistPageSource,
  reply: FastifyReply,
  key: string | null,
): FastifyReply {
  if (key === null) return reply.send(memberlistJson(source));
  const value = source.valueOf(key);
  if (value === undefined) return reply.code(404).send({ error: `no such key: ${key}` });
  return reply.send({ key, value });
}

function memberlistJson(source: MemberlistPageSource): object {
  const status = source.status();
  return {
    now: rfc3339(status.nowMs),
    node: status.nodeName,
    address: status.address,
    cluster_label: status.clusterLabel,
    encrypted: status.isEncrypted,
    health_score: status.healthScore,
    queued_messages: status.queuedMessages,
    oldest_news_ms: status.oldestNewsMs ?? null,
    members: status.members.map((member) => ({
      name: member.name,
      address: member.address,
      state: member.status,
      meta: member.meta,
      incarnation: member.incarnation,
      state_for_ms: Math.round(member.statusForMs),
      round_trip_ms: member.roundTripMs ?? null,
      digests: member.digests === undefined ? null : Object.fromEntries(member.digests),
    })),
    keys: source.keys().map((key) => ({
      key: key.key,
      type: key.type,
      version: key.version,
      size_bytes: key.sizeBytes,
      tombstones: key.tombstones,
      updated: rfc3339(key.updatedAtMs),
      digest: key.digest,
    })),
    history: source.history().map((entry) => ({
      at: rfc3339(entry.atMs),
      direction: entry.direction,
      key: entry.key,
      type: entry.type,
      size_bytes: entry.value.length,
      news: entry.news,
    })),
  };
}

function memberlistPage(
  source: MemberlistPageSource,
  parameters: URLSearchParams,
  guard: FormGuard,
): Html {
  const status = source.status();
  const keys = source.keys();
  return html`<h1>Memberlist</h1>
<div class="grid">
${tile("This node", status.nodeName, status.address)}
${tile("Cluster label", status.clusterLabel, "Only nodes with the same label talk to each other")}
${tile("Messages", status.isEncrypted ? "encrypted" : "not encrypted", `${formatCount(status.queuedMessages)} queued for broadcast`)}
${tile("Last update", newsText(status.oldestNewsMs), "Age of the oldest update from a live member; members send one every few seconds")}
${healthTile(status.healthScore)}
</div>
<section data-key="members"><h2>${membersTitle(status.members)}</h2>${bounded(
    "Members",
    status.members.length,
    sortedTable(unwellFirst(status.members), {
      columns: memberColumns(status),
      rowKey: ({ name }) => name,
      parameters,
    }),
  )}</section>
<section data-key="keys"><h2>Key-value store</h2>${
    keys.length === 0
      ? html`<p class="soft">Nothing yet.</p>`
      : bounded(
          "Keys",
          keys.length,
          sortedTable(
            keys.toSorted((left, right) => compareCells(left.key, right.key)),
            {
              columns: keyColumns(status.nowMs),
              rowKey: ({ key }) => key,
              parameters,
              rowsMax: KEYS_SHOWN,
            },
          ),
        )
  }${keys.length > KEYS_SHOWN ? html`<p class="soft">The first ${KEYS_SHOWN} of ${formatCount(keys.length)} keys; the JSON has all.</p>` : undefined}
${convergence(status, keys)}</section>
${messages(source.history(), guard)}`;
}

/** A long table scrolls in place, so that the page stays short whatever the size of the cluster. */
function bounded(name: string, rows: number, content: Html): Html {
  if (rows <= UNBOUNDED_ROWS_MAX) return content;
  return html`<div class="bounded" role="region" aria-label="${name}" tabindex="0">${content}</div><p class="soft">Scroll for all ${formatCount(rows)}.</p>`;
}

function unwellFirst(members: readonly MemberView[]): MemberView[] {
  const rank = ({ status }: MemberView): number =>
    ["dead", "suspect", "alive", "left"].indexOf(status);
  return members.toSorted(
    (left, right) => rank(left) - rank(right) || compareCells(left.name, right.name),
  );
}

function tile(title: string, value: string, note: string, tone = ""): Html {
  return html`<section><div class="soft">${title}</div><div class="figure small ${tone}">${value}</div><div class="soft">${note}</div></section>`;
}

function healthTile(score: number): Html {
  if (score === 0)
    return tile("Health score", "0: healthy", "Probes are acknowledged in time", "good");
  return tile(
    "Health score",
    `${score}: slow`,
    `This node misses probe acknowledgements or had to refute a suspicion: it may be short of CPU or network, and uses ${score + 1} × the usual timeouts`,
    "warn",
  );
}

function membersTitle(members: readonly MemberView[]): string {
  const alive = members.filter(({ status }) => status === "alive").length;
  return `${formatNumberOf(alive, "member is", "members are")} alive${alive < members.length ? `, of ${members.length} known` : ""}`;
}

const MEMBER_TONE: Readonly<Record<MemberView["status"], string>> = {
  alive: "good",
  suspect: "warn",
  dead: "bad",
  left: "soft",
};

function memberColumns(status: MemberlistStatus): Column<MemberView>[] {
  const titles = Object.entries(META_TITLES).filter(([key]) =>
    status.members.some(({ meta }) => key in meta),
  );
  const startedMs = ({ meta }: MemberView): number => Number(meta["started_ms"]);
  return [
    {
      key: "name",
      title: "Member",
      sortBy: ({ name }) => name,
      cell: ({ name }) =>
        name === status.nodeName ? html`${name} <span class="soft">(this one)</span>` : name,
    },
    {
      key: "state",
      title: "State",
      sortBy: (member) => member.status,
      cell: (member) =>
        html`<span class="${MEMBER_TONE[member.status]}">${member.status}</span> <span class="soft">for ${formatDuration(member.statusForMs)}</span>`,
    },
    { key: "address", title: "Address", sortBy: (one) => one.address, cell: (one) => one.address },
    ...titles.map(
      ([key, title]): Column<MemberView> => ({
        key: `meta-${key}`,
        title,
        sortBy: ({ meta }) => meta[key] ?? "",
        cell: ({ meta }) => meta[key] ?? "",
      }),
    ),
    {
      key: "started",
      title: "Started",
      isNumber: true,
      sortBy: (member) => startedMs(member) || 0,
      cell: (member) =>
        startedMs(member) > 0
          ? html`<span title="${formatTime(startedMs(member))}">${formatAgo(status.nowMs - startedMs(member))}</span>`
          : "–",
    },
    {
      key: "rtt",
      title: "Round trip",
      isNumber: true,
      sortBy: ({ roundTripMs }) => roundTripMs ?? -1,
      cell: ({ roundTripMs }) =>
        roundTripMs === undefined ? "–" : `${roundTripMs.toFixed(roundTripMs < 10 ? 1 : 0)} ms`,
    },
    {
      key: "incarnation",
      title: "Incarnation",
      isDetail: true,
      isNumber: true,
      sortBy: ({ incarnation }) => incarnation,
      cell: ({ incarnation }) => String(incarnation),
    },
  ];
}

function keyColumns(nowMs: number): Column<KeyStatus>[] {
  return [
    {
      key: "key",
      title: "Key",
      sortBy: ({ key }) => key,
      cell: ({ key }) =>
        html`<a href="?${new URLSearchParams({ viewKey: key }).toString()}">${key}</a>`,
    },
    { key: "type", title: "Type", sortBy: ({ type }) => type, cell: ({ type }) => type },
    {
      key: "version",
      title: "Version",
      isNumber: true,
      sortBy: ({ version }) => version,
      cell: ({ version }) => formatCount(version),
    },
    {
      key: "size",
      title: "Size",
      isNumber: true,
      sortBy: ({ sizeBytes }) => sizeBytes,
      cell: ({ sizeBytes }) => formatBytes(sizeBytes),
    },
    {
      key: "tombstones",
      title: "Tombstones",
      isDetail: true,
      isNumber: true,
      sortBy: ({ tombstones }) => tombstones,
      cell: ({ tombstones }) => formatCount(tombstones),
    },
    {
      key: "updated",
      title: "Updated",
      isNumber: true,
      sortBy: ({ updatedAtMs }) => updatedAtMs,
      cell: ({ updatedAtMs }) =>
        html`<span title="${formatTime(updatedAtMs)}">${formatDuration(nowMs - updatedAtMs)} ago</span>`,
    },
    {
      key: "digest",
      title: "Digest",
      isDetail: true,
      sortBy: ({ digest }) => digest,
      cell: ({ digest }) => html`<code>${hex(digest)}</code>`,
    },
  ];
}

function hex(digest: number): string {
  return (digest >>> 0).toString(16).padStart(8, "0");
}

/** Who holds the same, if that is known; what can be said, if not. */
function convergence(status: MemberlistStatus, keys: readonly KeyStatus[]): Html {
  const others = status.members.filter(
    (member) => member.status === "alive" && member.name !== status.nodeName,
  );
  if (others.length === 0) {
    return html`<p class="soft">There is no other member to compare with.</p>`;
  }
  const known = others.filter(({ digests }) => digests !== undefined);
  if (known.length === 0) {
    return html`<p class="soft">The digests of other members are not known here. If this page on another member shows the same digest for a key, both are in sync; ${
      status.queuedMessages === 0
        ? "this member has nothing queued for broadcast."
        : `${formatNumberOf(status.queuedMessages, "message", "messages")} of this member queued for broadcast.`
    }</p>`;
  }
  const differing = known.flatMap(({ name, digests }) =>
    keys
      .filter(({ key, digest }) => digests?.get(key) !== digest)
      .map(({ key }) => html`<li>${name} has a different value for ${key}</li>`),
  );
  if (differing.length === 0) {
    return html`<p class="good">${known.length} of ${others.length} other members have reported, and are in sync.</p>`;
  }
  return html`<p class="warn">Not all members are in sync yet, as of their last reports:</p>${bounded("Differences", differing.length, html`<ul>${differing}</ul>`)}`;
}

const DIRECTIONS: Readonly<Record<HistoryEntry["direction"], string>> = {
  received: "received",
  "received-state": "received, full state",
  sent: "sent",
};

function messages(history: readonly HistoryEntry[], guard: FormGuard): Html {
  const newest = history.slice(-MESSAGES_SHOWN).toReversed();
  if (newest.length === 0) {
    return html`<section data-key="messages"><h2>Messages</h2><p class="soft">No messages are recorded (-memberlist.message-history-buffer-bytes).</p></section>`;
  }
  return html`<section data-key="messages">
<form method="post" class="close"><input type="hidden" name="clear" value="history"><input type="hidden" name="${TOKEN_FIELD}" value="${guard.tokenFor("memberlist", "clear")}"><button class="button" type="submit">Clear</button></form>
<h2>Messages</h2>
<details><summary class="soft">The last ${formatCount(newest.length)} of ${formatCount(history.length)} recorded, newest first.</summary>
<div class="bounded" role="region" aria-label="Messages" tabindex="0"><table>
<tr><th>When</th><th>Direction</th><th>Key</th><th class="number">Size</th><th>Changes</th></tr>
${newest.map(
  ({ atMs, direction, key, value, news }) =>
    html`<tr><td>${formatTime(atMs)}</td><td>${DIRECTIONS[direction]}</td><td>${key}</td><td class="number">${formatBytes(value.length)}</td><td class="long">${news.length === 0 ? html`<span class="soft">nothing</span>` : news.slice(0, 8).join(", ")}${news.length > 8 ? ` and ${news.length - 8} more` : undefined}</td></tr>
`,
)}</table></div></details></section>`;
}

function valuePage(source: MemberlistPageSource, key: string): Html {
  const value = source.valueOf(key);
  const title = html`<h1>${key}</h1><p><a href="?">Back to the memberlist</a></p>`;
  if (value === undefined) {
    return html`${title}<section class="notice">This key was never written, or its value was removed.</section>`;
  }
  const text = JSON.stringify(value, undefined, 2);
  const cut =
    text.length <= VALUE_CHARACTERS_MAX
      ? undefined
      : html`<p class="soft">Truncated after ${formatCount(VALUE_CHARACTERS_MAX)} of ${formatCount(text.length)} characters; request with <code>Accept: application/json</code> for all.</p>`;
  return html`${title}<section><pre>${text.slice(0, VALUE_CHARACTERS_MAX)}</pre>${cut}</section>`;
}

function newsText(oldestNewsMs: number | undefined): string {
  return oldestNewsMs === undefined ? "none yet" : `at most ${formatDuration(oldestNewsMs)} old`;
}

/** The page as a whole: its state changes, stands in the address, and is asked of the server. */
import { ApiClient } from "./api-client.ts";
import { Controls } from "./controls.ts";
import { button, part } from "./dom.ts";
import type { QueryEditor } from "./editor.ts";
import { FirstSteps } from "./first-steps.ts";
import { keepQuery, keepTenant, keptTenant } from "./kept.ts";
import { showMessages } from "./messages.ts";
import { MetricHelp } from "./metric-help.ts";
import { namedQueries, type PageState, searchOfState, stateOfSearch } from "./page-state.ts";
import { prepareQueriesMenu } from "./queries-menu.ts";
import { readsWindow } from "./query-parts.ts";
import { QueryRows } from "./query-rows.ts";
import { type Outcome, ResultView } from "./result-view.ts";
import { knownTenants } from "./tenants.ts";
import {
  between,
  boundsOf,
  movedRange,
  queryWindow,
  type TimeRange,
  widenedRange,
} from "./time-range.ts";

/** While there are no series yet: they may be on their way. */
const LOOK_AGAIN_MS = 5_000;

export class Explorer {
  readonly #form = part("explore", HTMLFormElement);
  readonly #cancelButton = part("cancel", HTMLButtonElement);
  readonly #rows = new QueryRows({
    onRun: () => this.#change({}),
    onEscape: () => this.#giveUp(),
  });
  readonly #help = new MetricHelp();
  readonly #controls = new Controls(() => this.#change({}));
  readonly #firstSteps = new FirstSteps((query) => this.#choose(query));
  readonly #result = new ResultView({
    onView: (view) => this.#change({ view }),
    onZoom: (startMs, endMs) => this.#change({ range: between(startMs, endMs) }),
    traceUrl: this.#form.dataset["traceUrl"] ?? "",
  });
  #state = stateOfSearch(window.location.search);
  #client = new ApiClient("", "");
  /** Settles when a tenant was chosen for an address that names none. */
  #tenantChoice: Promise<void> | undefined;
  /** What the messages are about. */
  #outcomes: readonly Outcome[] = [];
  #running: AbortController | undefined;
  /** The result on the page is that of the current state. */
  #isAnswered = false;
  #nextRun: number | undefined;
  /** The time of the next run came while nobody looked at the page. */
  #isDue = false;

  start(): void {
    // Run, or Enter in a field.
    this.#form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#change({});
    });
    this.#cancelButton.addEventListener("click", () => {
      this.#rows.current.focus();
      this.#giveUp();
    });
    this.#onClick("earlier", (range) => movedRange(range, -1, Date.now()));
    this.#onClick("later", (range) => movedRange(range, 1, Date.now()));
    this.#onClick("wider", (range) => widenedRange(range, Date.now()));
    part("format", HTMLButtonElement).addEventListener("click", () => void this.#format());
    prepareQueriesMenu((query) => this.#choose(query));
    window.addEventListener("popstate", () => this.#show(stateOfSearch(window.location.search)));
    document.addEventListener("visibilitychange", () => {
      if (this.#isDue && !document.hidden) void this.#run();
    });
    this.#rows.current.focus();
    this.#tenantChoice = this.#chooseTenant();
    this.#show(this.#state);
  }

  /** Without credentials, which `fetch` refuses and the address of the page may hold. */
  #urlOf(path: string): string {
    const root = new URL(this.#form.dataset["root"] ?? "/", window.location.href);
    return `${root.origin}${root.pathname.slice(0, -1)}${path}`;
  }

  #onClick(id: string, change: (range: TimeRange) => TimeRange): void {
    part(id, HTMLButtonElement).addEventListener("click", () =>
      this.#change({ range: change(this.#state.range) }),
    );
  }

  /**
   * That of the address; else that of the last visit, the first one that the server knows, or the one of our advice.
   * A link's query could be meant for any tenant, so none of several is chosen for it.
   */
  async #chooseTenant(): Promise<void> {
    const { firstTenant, tenants = "", ownTenants = "" } = this.#form.dataset;
    if (firstTenant === undefined) return;
    const isLink = namedQueries(this.#state.queries).length > 0;
    const words = (text: string): string[] => text.split(" ").filter((word) => word !== "");
    const listed = await knownTenants(words(tenants).map((path) => this.#urlOf(path)));
    const known = [...new Set([...words(ownTenants), ...listed])];
    this.#controls.offerTenants(known);
    if (stateOfSearch(window.location.search).tenant !== "" || (isLink && known.length > 1)) return;
    const kept = keptTenant();
    const tenant = (known.includes(kept) ? kept : known[0]) ?? firstTenant;
    this.#controls.replaceTenant(this.#state.tenant, tenant);
    this.#state = { ...this.#state, tenant };
  }

  #choose(query: string): void {
    this.#rows.current.query = query;
    this.#change({});
  }

  /** What is in the query boxes and fields counts from now on, also if nothing else has changed. */
  #change(changes: Partial<PageState>): void {
    let state: PageState;
    try {
      const chosen = this.#controls.chosen(changes.range);
      state = { ...this.#state, ...chosen, queries: this.#rows.queries, ...changes };
    } catch (error) {
      this.#cancel();
      this.#showError(error);
      return;
    }
    const [before, search] = [searchOfState(this.#state), searchOfState(state)];
    // Leaving a field for Run asks the same twice.
    if (search === before && this.#form.ariaBusy === "true") return;
    if (search !== before) {
      // Back needs the tenant that was chosen for the address.
      window.history.replaceState(null, "", before);
      window.history.pushState(null, "", search);
    }
    this.#show(state);
  }

  #show(state: PageState): void {
    if (searchOfState(state) !== searchOfState(this.#state)) this.#isAnswered = false;
    this.#state = state;
    this.#rows.queries = state.queries;
    this.#controls.show(state);
    this.#result.showView(state.view);
    document.title = `${namedQueries(state.queries)[0]?.text ?? "Explore"} · Muninn`;
    void this.#run();
  }

  async #run(): Promise<void> {
    this.#cancel();
    const running = new AbortController();
    this.#running = running;
    const { queries } = this.#state;
    const isQuery = namedQueries(queries).length > 0;
    let againMs = isQuery ? this.#refreshMs : LOOK_AGAIN_MS;
    this.#result.show(isQuery);
    if (!isQuery) this.#showMessages([]);
    try {
      if (this.#state.tenant === "") await this.#tenantChoice;
      running.signal.throwIfAborted();
      this.#connect();
      void this.#help.show(this.#client, queries);
      if (isQuery) await this.#ask(running.signal);
      else if (await this.#firstSteps.show(this.#client, running.signal)) againMs = 0;
    } catch (error) {
      if (running.signal.aborted) return;
      this.#showError(error);
    }
    this.#showBusy(false);
    this.#runAgainIn(againMs);
  }

  /** A timing runs many uncached queries, so only on request. */
  get #refreshMs(): number {
    return this.#state.view === "timing" ? 0 : this.#state.refreshMs;
  }

  /** As the tenant of the state. */
  #connect(): void {
    const { tenant } = this.#state;
    if (tenant === "" && this.#form.dataset["firstTenant"] !== undefined) {
      throw new Error("Enter a tenant.");
    }
    const path = this.#urlOf(this.#form.dataset["api"] ?? "");
    if (this.#client.path === path && this.#client.tenant === tenant) return;
    this.#firstSteps.hide();
    const client = new ApiClient(path, tenant);
    this.#rows.completeFrom(client);
    this.#client = client;
  }

  async #ask(signal: AbortSignal): Promise<void> {
    const { view, range, stepMs, tenant, showsExemplars } = this.#state;
    const queries = namedQueries(this.#state.queries);
    this.#firstSteps.hide();
    this.#showBusy(true);
    const nowMs = Date.now();
    const window = queryWindow(range, stepMs, nowMs, this.#state.queries.some(readsWindow));
    const { endMs: timeMs } = boundsOf(range, nowMs);
    this.#controls.showStep(window.stepMs);
    const outcomes = await this.#result.ask(
      this.#client,
      { queries, view, window, timeMs, showsExemplars },
      signal,
    );
    this.#isAnswered = true;
    this.#showMessages(outcomes);
    for (const { text, error } of outcomes) {
      if (error !== undefined) continue;
      keepQuery(text);
      keepTenant(tenant);
    }
  }

  async #format(): Promise<void> {
    const { editors, queries } = this.#rows;
    for (const query of namedQueries(queries)) {
      try {
        const editor = editors[query.at] as QueryEditor;
        const formatted = await this.#client.format(query.text);
        // The box may have been edited meanwhile, or have moved up.
        if (editor.query === query.text) editor.query = formatted;
      } catch (error) {
        const others = this.#outcomes.filter(({ at }) => at !== query.at);
        this.#showMessages([...others, { ...query, error }].sort((a, b) => a.at - b.at));
      }
    }
    this.#rows.current.focus();
  }

  /** In place of all results. */
  #showError(error: unknown): void {
    this.#isAnswered = false;
    this.#firstSteps.hide();
    this.#result.clear();
    this.#showMessages([{ text: "", at: 0, prefix: "", error }]);
  }

  #showMessages(outcomes: readonly Outcome[]): void {
    this.#outcomes = outcomes;
    showMessages(part("messages", HTMLElement), this.#rows.editors, outcomes, (message) =>
      // Only the table can show a range of samples or a text.
      this.#state.view !== "table" && message.includes("for range query")
        ? button("Show as table", () => this.#change({ view: "table" }))
        : undefined,
    );
  }

  /** Another query's result would pass for that of the cancelled one. A result that stays is still refreshed. */
  #giveUp(): void {
    if (this.#form.ariaBusy !== "true") return;
    this.#cancel();
    if (this.#isAnswered) this.#runAgainIn(this.#refreshMs);
    else this.#showError("Cancelled.");
  }

  #cancel(): void {
    this.#running?.abort();
    this.#showBusy(false);
    window.clearTimeout(this.#nextRun);
    this.#isDue = false;
  }

  #showBusy(isBusy: boolean): void {
    this.#form.ariaBusy = String(isBusy);
    this.#cancelButton.disabled = !isBusy;
  }

  /** 0: never. */
  #runAgainIn(delayMs: number): void {
    if (delayMs <= 0) return;
    this.#nextRun = window.setTimeout(async () => {
      this.#isDue = document.hidden;
      if (this.#isDue) return;
      const due = this.#running;
      if (namedQueries(this.#state.queries).length === 0) await this.#chooseTenant();
      // The user may have run something meanwhile.
      if (due === this.#running) await this.#run();
    }, delayMs);
  }
}

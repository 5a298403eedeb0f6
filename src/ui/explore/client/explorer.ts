/** The page as a whole: its state changes, stands in the address, and is asked of the server. */
import { ApiClient } from "./api-client.ts";
import { Controls } from "./controls.ts";
import { button, part } from "./dom.ts";
import { QueryEditor } from "./editor.ts";
import { FirstSteps } from "./first-steps.ts";
import { keepQuery, keepTenant, keptTenant } from "./kept.ts";
import { Messages } from "./messages.ts";
import { type PageState, searchOfState, stateOfSearch } from "./page-state.ts";
import { prepareQueriesMenu } from "./queries-menu.ts";
import { ResultView } from "./result-view.ts";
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
  readonly #runButton = part("run", HTMLButtonElement);
  readonly #editor = new QueryEditor(part("query", HTMLElement), "Query", {
    onRun: () => this.#change({}),
    onEscape: () => this.#cancel(),
  });
  readonly #messages = new Messages(part("messages", HTMLElement), this.#editor);
  readonly #controls = new Controls((chosen) => this.#change(chosen));
  readonly #firstSteps = new FirstSteps((query) => this.#change({ query }));
  readonly #result = new ResultView({
    onView: (view) => this.#change({ view }),
    onZoom: (startMs, endMs) => this.#change({ range: between(startMs, endMs) }),
  });
  #state = stateOfSearch(window.location.search);
  #client = new ApiClient("", "");
  #running: AbortController | undefined;
  #nextRun: number | undefined;
  /** The time of the next run came while nobody looked at the page. */
  #isDue = false;

  async start(): Promise<void> {
    // Enter in a field has changed that field, which is enough.
    this.#form.addEventListener("submit", (event) => event.preventDefault());
    this.#runButton.addEventListener("click", () => {
      if (this.#form.ariaBusy === "true") this.#cancel();
      else this.#change({});
    });
    this.#onClick("earlier", (range) => movedRange(range, -1, Date.now()));
    this.#onClick("later", (range) => movedRange(range, 1, Date.now()));
    this.#onClick("wider", widenedRange);
    part("format", HTMLButtonElement).addEventListener("click", () => void this.#format());
    prepareQueriesMenu((query) => this.#change({ query }));
    window.addEventListener("popstate", () => this.#show(stateOfSearch(window.location.search)));
    document.addEventListener("visibilitychange", () => {
      if (this.#isDue && !document.hidden) void this.#run();
    });
    this.#editor.focus();
    await this.#chooseTenant();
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

  /** That of the address; else that of the last visit, the first one that the server knows, or the one of our advice. */
  async #chooseTenant(): Promise<void> {
    const { firstTenant, tenants = "", ownTenants = "" } = this.#form.dataset;
    if (firstTenant === undefined) return;
    const words = (text: string): string[] => text.split(" ").filter((word) => word !== "");
    const listed = await knownTenants(words(tenants).map((path) => this.#urlOf(path)));
    const known = [...words(ownTenants), ...listed];
    this.#controls.offerTenants(known);
    const kept = keptTenant();
    const tenant =
      stateOfSearch(window.location.search).tenant ||
      (known.includes(kept) ? kept : known[0]) ||
      firstTenant;
    if (tenant === this.#state.tenant) return;
    this.#state = { ...this.#state, tenant };
    this.#controls.show(this.#state);
  }

  /** What is in the query box counts from now on, also if nothing else has changed. */
  #change(changes: Partial<PageState>): void {
    const state = { ...this.#state, query: this.#editor.query, ...changes };
    const search = searchOfState(state);
    if (search !== window.location.search) window.history.pushState(null, "", search);
    this.#show(state);
  }

  #show(state: PageState): void {
    this.#state = state;
    this.#editor.query = state.query;
    this.#controls.show(state);
    this.#result.showView(state.view);
    document.title = `${state.query === "" ? "Explore" : state.query} · Muninn`;
    void this.#run();
  }

  async #run(): Promise<void> {
    this.#cancel();
    const running = new AbortController();
    this.#running = running;
    const isQuery = this.#state.query.trim() !== "";
    let againMs = isQuery ? this.#state.refreshMs : LOOK_AGAIN_MS;
    this.#result.show(isQuery);
    try {
      this.#connect();
      if (isQuery) await this.#ask(running.signal);
      else if (await this.#firstSteps.show(this.#client, running.signal)) againMs = 0;
    } catch (error) {
      if (running.signal.aborted) return;
      this.#showError(error);
    }
    this.#showBusy(false);
    if (againMs > 0) this.#runAgainIn(againMs);
  }

  /** As the tenant of the state. */
  #connect(): void {
    const { tenant } = this.#state;
    const path = this.#urlOf(this.#form.dataset["api"] ?? "");
    if (this.#client.path === path && this.#client.tenant === tenant) return;
    const client = new ApiClient(path, tenant);
    this.#editor.completeFrom(client);
    this.#client = client;
  }

  async #ask(signal: AbortSignal): Promise<void> {
    const { query, view, range, stepMs, tenant } = this.#state;
    this.#firstSteps.hide();
    this.#showBusy(true);
    const nowMs = Date.now();
    const window = queryWindow(range, stepMs, nowMs);
    const { endMs: timeMs } = boundsOf(range, nowMs);
    this.#controls.showStep(window.stepMs);
    const notes = await this.#result.ask(this.#client, { query, view, window, timeMs }, signal);
    this.#messages.showNotes(notes);
    keepQuery(query);
    keepTenant(tenant);
  }

  async #format(): Promise<void> {
    try {
      this.#editor.query = await this.#client.format(this.#editor.query);
      this.#editor.focus();
    } catch (error) {
      this.#showError(error);
    }
  }

  #showError(error: unknown): void {
    const { query, view } = this.#state;
    const message = error instanceof Error ? error.message : String(error);
    // Only the table can show a range of samples or a text.
    const remedy =
      view === "graph" && message.includes("for range query")
        ? button("Show as table", () => this.#change({ view: "table" }))
        : undefined;
    this.#result.clear();
    this.#result.show(true);
    this.#messages.showError(query, message, remedy);
  }

  #cancel(): void {
    this.#running?.abort();
    this.#showBusy(false);
    window.clearTimeout(this.#nextRun);
    this.#isDue = false;
  }

  #showBusy(isBusy: boolean): void {
    this.#form.ariaBusy = String(isBusy);
    this.#runButton.textContent = isBusy ? "Cancel" : "Run";
  }

  #runAgainIn(delayMs: number): void {
    this.#nextRun = window.setTimeout(async () => {
      this.#isDue = document.hidden;
      if (this.#isDue) return;
      if (this.#state.query === "") await this.#chooseTenant();
      await this.#run();
    }, delayMs);
  }
}

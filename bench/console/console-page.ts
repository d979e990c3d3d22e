/**
 * Simulates a console page's requests without a browser, since browsers do not run on the store's host in production.
 */
import { WebSocket } from 'ws';
import { prefixRange } from '../../client/kv/key.ts';
import { rpcs } from '../../core/rpc/table.ts';

export type Screen = 'overview' | 'watch';

/** Mirrors the values that the screens use (`console/fleet/changes.ts`, `console/screens/watch/watch-model.ts`). */
const RECENT_CHANGE_LIMITS = { overview: 40, watch: 200 } as const;
const AUTHORS_POLL_MS = 1000;
const MEMBERS_POLL_MS = 5000;
/** The overview watches services, agent reports, operator overrides and rendered files. */
const WATCHED_PREFIXES = [
  '/services/',
  '/catalog/',
  '/_roster/failures/',
  '/_roster/reads/',
  '/_roster/overrides/',
  '/_roster/renderers/',
];

interface Event {
  readonly kv: { readonly key: string; readonly mod_revision: string };
}

/** An open console page, with its session, WebSocket and periodic requests. */
export class ConsolePage {
  changes = 0;
  readonly #url: string;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #socket: WebSocket;
  readonly #timers: readonly NodeJS.Timeout[];
  /** Changes awaiting the overview's next author lookup. */
  #unattributedChanges: { readonly key: string; readonly revision: string }[] = [];

  private constructor(url: string, cookie: string, token: string, screen: Screen) {
    this.#url = url;
    this.#headers = { cookie, 'x-roster-token': token };
    this.#socket = new WebSocket(`${url.replace('http', 'ws')}/live`, { headers: { cookie } });
    this.#socket.on('open', () => {
      this.#send({ token });
      const everything = { watch_id: '1', key: btoa('\0'), range_end: btoa('\0') };
      this.#send({ create_request: everything, newest: RECENT_CHANGE_LIMITS[screen], people: screen === 'overview' });
      if (screen === 'overview') this.#startWatches();
    });
    this.#socket.on('message', (data: Buffer) => {
      if (screen === 'overview') this.#handleMessage(data);
      // Skip JSON parsing, which would take CPU time away from the store.
      else for (let at = data.indexOf('"kv"'); at >= 0; at = data.indexOf('"kv"', at + 4)) this.changes++;
    });
    this.#timers = [
      setInterval(() => void this.#get('/cluster'), MEMBERS_POLL_MS),
      setInterval(() => void this.#fetchAuthors(), AUTHORS_POLL_MS),
    ];
  }

  static async open(port: number, screen: Screen): Promise<ConsolePage> {
    const url = `http://127.0.0.1:${port}/console/api`;
    const response = await fetch(`${url}/session`);
    const cookie = response.headers.getSetCookie()[0]!.split(';')[0]!;
    const { token } = (await response.json()) as { token: string };
    const page = new ConsolePage(url, cookie, token, screen);
    await new Promise((resolve, reject) => page.#socket.once('message', resolve).once('error', reject));
    if (screen === 'overview') await page.#loadInitialData();
    return page;
  }

  close(): void {
    for (const timer of this.#timers) clearInterval(timer);
    this.#socket.terminate();
  }

  /** Issues the requests that the screen makes before its first render. */
  async #loadInitialData(): Promise<void> {
    await Promise.all([
      this.#get('/cluster'),
      this.#call(rpcs.changes, { key: btoa('\0'), range_end: btoa('\0'), limit: '500' }),
      ...WATCHED_PREFIXES.map((prefix) => this.#call(rpcs.range, { ...encodePrefixRange(prefix), serializable: true })),
    ]);
  }

  #startWatches(): void {
    for (const [i, prefix] of WATCHED_PREFIXES.entries()) {
      this.#send({ create_request: { watch_id: String(i + 2), ...encodePrefixRange(prefix), prev_kv: true } });
    }
  }

  #handleMessage(data: Buffer): void {
    const { responses = [] } = JSON.parse(data.toString()) as { responses?: readonly { events?: readonly Event[] }[] };
    for (const { kv } of responses.flatMap(({ events = [] }) => events)) {
      this.changes++;
      this.#unattributedChanges.push({ key: kv.key, revision: kv.mod_revision });
    }
  }

  async #fetchAuthors(): Promise<void> {
    const changes = this.#unattributedChanges.slice(-1000);
    this.#unattributedChanges = [];
    if (changes.length > 0) await this.#call(rpcs.authors, { changes });
  }

  #send(message: object): void {
    this.#socket.send(JSON.stringify(message));
  }

  async #get(path: string): Promise<void> {
    await (await fetch(this.#url + path, { headers: this.#headers })).arrayBuffer();
  }

  async #call({ http: [path] }: { readonly http: readonly string[] }, body: object): Promise<void> {
    const init = { method: 'POST', headers: this.#headers, body: JSON.stringify(body) };
    const response = await fetch(`${this.#url}${path}`, init);
    await response.arrayBuffer();
    if (!response.ok) throw new Error(`${path}: HTTP status ${response.status}`);
  }
}

function encodePrefixRange(prefix: string): { key: string; range_end: string } {
  const { key, range_end: end } = prefixRange(prefix);
  return { key: btoa(key), range_end: btoa(end) };
}

/** Simulates the requests that the console page makes, and lets tests override any part of them. */
import type { Answer, Asked } from '../server/api/kv/http-requests.ts';
import { send } from '../server/api/kv/http-requests.ts';

export class Browser {
  readonly #url: string;
  #cookie: string | undefined;
  #token = '';

  constructor(url: string) {
    this.#url = url;
  }

  get headers(): Record<string, string> {
    const cookie: Record<string, string> = this.#cookie === undefined ? {} : { cookie: this.#cookie };
    return { ...cookie, 'x-roster-token': this.#token };
  }

  get token(): string {
    return this.#token;
  }

  /** Loads the session, as the page does on startup. */
  async open(headers: Record<string, string> = {}): Promise<Answer> {
    const answer = await this.send('/console/api/session', { headers });
    this.#token = String(answer.json.token);
    return answer;
  }

  async login(name: string, password: string): Promise<Answer> {
    const answer = await this.post('/login', { name, password });
    await this.open();
    return answer;
  }

  post(path: string, body: object, headers: Record<string, string> = {}): Promise<Answer> {
    return this.send(`/console/api${path}`, { method: 'POST', body: JSON.stringify(body), headers });
  }

  /** Sends a request and stores the response cookie, as a browser does. */
  async send(path: string, asked: Asked = {}): Promise<Answer> {
    const answer = await send(this.#url, path, { ...asked, headers: { ...this.headers, ...asked.headers } });
    const [set] = answer.headers['set-cookie'] ?? [];
    if (set !== undefined) this.#cookie = set.split(';', 1)[0];
    return answer;
  }
}

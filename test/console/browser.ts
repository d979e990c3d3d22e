/** Simulates the requests that the console page makes, and lets tests override any part of them. */
import type { HttpResult, SendOptions } from '../server/api/kv/http-requests.ts';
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
  async open(headers: Record<string, string> = {}): Promise<HttpResult> {
    const response = await this.send('/console/api/session', { headers });
    this.#token = String(response.json.token);
    return response;
  }

  async login(name: string, password: string): Promise<HttpResult> {
    const response = await this.post('/login', { name, password });
    await this.open();
    return response;
  }

  post(path: string, body: object, headers: Record<string, string> = {}): Promise<HttpResult> {
    return this.send(`/console/api${path}`, { method: 'POST', body: JSON.stringify(body), headers });
  }

  /** Sends a request and stores the response cookie, as a browser does. */
  async send(path: string, request: SendOptions = {}): Promise<HttpResult> {
    const response = await send(this.#url, path, {
      ...request,
      headers: { connection: 'keep-alive', ...this.headers, ...request.headers },
    });
    const [setCookie] = response.headers['set-cookie'] ?? [];
    if (setCookie !== undefined) this.#cookie = setCookie.split(';', 1)[0];
    return response;
  }
}

/** Continuous writes to a cluster and requests through a proxy. */
import { get } from 'node:http';
import type { Client } from '../../client/client.ts';
import { sleep } from '../../lib/host/wait.ts';

const INTERVAL_MS = 20;

/** Uses a new connection, because a reloading nginx closes idle ones. Resolves with the body or the error. */
export function request(url: string): Promise<string> {
  return new Promise((resolve) => {
    get(url, { agent: false, signal: AbortSignal.timeout(30_000) }, (response) => {
      resolve(response.toArray().then((chunks) => chunks.join(''), String));
    }).on('error', (error) => resolve(String(error)));
  });
}

export class Load {
  readonly acknowledged: string[] = [];
  /** The distinct results of all requests. */
  readonly responses = new Set<string>();
  readonly #stop = new AbortController();
  readonly #client: Client;
  readonly #loops: Promise<void>[];

  constructor(client: Client, url: string) {
    this.#client = client;
    this.#loops = [
      this.#repeat((i) => client.put(`/load/${i}`, '').then(() => this.acknowledged.push(`/load/${i}`), String)),
      this.#repeat(async () => this.responses.add(await request(url))),
    ];
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#loops);
    this.#client.close();
  }

  async #repeat(action: (i: number) => Promise<unknown>): Promise<void> {
    for (let i = 0; !this.#stop.signal.aborted; i++) await Promise.all([action(i), sleep(INTERVAL_MS)]);
  }
}

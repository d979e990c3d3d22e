/** A service with one instance, which declares the contested routes. */
import type { Client } from '../../../../client/etcd/client.ts';
import type { ServiceState } from '../../../../model/services/instance.ts';

export const HOSTS = ['shop.example.com', 'www.example.com'] as const;
const PORTS_PER_SERVICE = 1_000;

export class Service {
  readonly name: string;
  /** `gone`: the instance is not registered. */
  state: ServiceState | 'gone' = 'gone';
  /** Each deploy takes the next one. */
  port: number;
  readonly #firstPort: number;

  constructor(name: string, number: number) {
    this.name = name;
    this.#firstPort = number * PORTS_PER_SERVICE;
    this.port = this.#firstPort;
  }

  hasPort(port: number): boolean {
    return port >= this.#firstPort && port < this.#firstPort + PORTS_PER_SERVICE;
  }

  /** Makes the store match, as an agent would. */
  async register(client: Client): Promise<void> {
    const { name, state, port } = this;
    const prefix = `/catalog/${name}/`;
    if (state !== 'gone')
      await client.put(prefix + port, JSON.stringify({ ip: '10.0.1.1', port, state, routes: HOSTS }));
    for (const { key } of (await client.getPrefix(prefix)).kvs)
      if (state === 'gone' || key !== prefix + port) await client.delete(key);
  }
}

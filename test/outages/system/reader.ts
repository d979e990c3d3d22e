/** A host that runs one of the outputs, as its users see it. */
import { Client } from '../../../client/client.ts';
import type { Freshness } from '../../../client/mirror/freshness.ts';
import type { Logger } from '../../../lib/host/log.ts';
import type { Journal } from '../journal.ts';
import { nowMs, Process } from '../platform/scheduler.ts';
import { ENDPOINTS } from './store.ts';

export const SERVICES = ['web', 'api', 'cache', 'db'] as const;

export interface OutputContext {
  readonly client: Client;
  readonly log: Logger;
  /** Outlives the process. */
  readonly storage: { load(): Promise<unknown>; save(state: unknown): Promise<void> };
  /** Reports the ports that the output lists for a service, or for `lock`. */
  show(name: string, ports: readonly number[]): void;
}

/** Starts an output. The result returns the freshness of the list `name`, or undefined if there is no such list yet. */
export type Output = (context: OutputContext) => (name: string) => Freshness | undefined;

export class Reader {
  readonly name: string;
  readonly ip: string;
  /** Since the latest start. */
  readonly lists = new Map<string, readonly number[]>();
  /** Undefined while the reader is not running. */
  startedMs: number | undefined;
  freshnessOf: ReturnType<Output> = () => undefined;
  onChange = (): void => {};
  readonly #output: Output;
  readonly #journal: Journal;
  #process: Process | undefined;
  #saved: string | undefined;

  constructor(name: string, ip: string, output: Output, journal: Journal) {
    this.name = name;
    this.ip = ip;
    this.#output = output;
    this.#journal = journal;
  }

  async start(): Promise<void> {
    this.#process = new Process(this.ip);
    this.freshnessOf = await this.#process.call(() =>
      this.#output({
        client: new Client({ endpoints: ENDPOINTS, author: '' }),
        log: this.#journal.logger(this.name),
        storage: {
          load: async () => (this.#saved === undefined ? undefined : JSON.parse(this.#saved)),
          save: async (state) => {
            this.#saved = JSON.stringify(state);
          },
        },
        show: (name, ports) =>
          this.#show(
            name,
            ports.toSorted((a, b) => a - b),
          ),
      }),
    );
    this.startedMs = nowMs();
  }

  kill(): void {
    this.#process?.kill();
    this.startedMs = undefined;
    this.lists.clear();
  }

  #show(name: string, ports: readonly number[]): void {
    if (this.lists.get(name)?.join() === ports.join()) return;
    this.lists.set(name, ports);
    this.#journal.note(this.name, `${name} = [${ports.join(' ')}]`);
    this.onChange();
  }
}

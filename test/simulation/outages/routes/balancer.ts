/** A load balancer: the renderer's catalog and routes, with a state directory that survives a restart. */
import { KeyTree } from '../../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../../confd/keys/reader.ts';
import { ServiceCatalog } from '../../../../confd/services/service-catalog.ts';
import { ServiceReader } from '../../../../confd/services/service-reader.ts';
import { DEFAULT_POLICY } from '../../../../model/routes/policy.ts';
import type { Journal } from '../journal.ts';
import { coalesce } from '../outputs/output.ts';
import { SIMULATED_DIRECTORY } from '../platform/files.ts';
import { Process } from '../platform/scheduler.ts';
import { connect } from '../system/users.ts';

const NEVER_ABORTED = new AbortController().signal;

export class Balancer {
  readonly name: string;
  readonly ip: string;
  /** The ports that get each host's requests. Undefined until the first render after a start. */
  served: ReadonlyMap<string, readonly number[]> | undefined;
  readonly #journal: Journal;
  readonly #onRender: (balancer: Balancer) => void;
  #process: Process | undefined;
  #disk = 0;

  constructor(number: number, journal: Journal, onRender: (balancer: Balancer) => void) {
    this.name = `lb-${number}`;
    this.ip = `10.0.2.${number}`;
    this.#journal = journal;
    this.#onRender = onRender;
  }

  async start(): Promise<void> {
    this.#process = new Process(this.ip);
    await this.#process.call(() => this.#run());
  }

  kill(losesState: boolean): void {
    this.#process?.kill();
    this.served = undefined;
    if (losesState) this.#disk++;
  }

  #run(): void {
    let isLoading = false;
    const render = coalesce(() => {
      const reader = new ServiceReader(catalog, new TrackingReader(new KeyTree(), '', []), true);
      const sites = reader.sitesWithOptions();
      if (!reader.isIncomplete) {
        this.#record(sites.map(({ host, routes }) => [host, routes.flatMap(({ servers }) => servers.map(toPort))]));
      } else if (!isLoading) {
        isLoading = true;
        void catalog.load(NEVER_ABORTED).then(() => {
          isLoading = false;
          render();
        });
      }
    });
    const client = connect(this.name);
    const stateDir = `${SIMULATED_DIRECTORY}/${this.name}-${this.#disk}`;
    const routing = { policy: DEFAULT_POLICY, stateDir, decisionClient: client };
    const listener = { onImmediateChange() {}, onChange: render };
    const catalog = new ServiceCatalog({ client, routing }, this.#journal.createLogger(this.name), listener);
    render();
  }

  #record(served: readonly (readonly [string, number[]])[]): void {
    if (JSON.stringify(served) !== JSON.stringify(this.served && [...this.served]))
      this.#journal.note(this.name, JSON.stringify(served));
    this.served = new Map(served);
    this.#onRender(this);
  }
}

const toPort = ({ port }: { port: number }): number => port;

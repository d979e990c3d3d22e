/** A host that runs an application with outputs, as seen by its users. */
import { serializeSavedCatalog } from '../../../../model/holds/saved-catalog.ts';
import type { Journal } from '../journal.ts';
import { formatQuery, type Output, type Program, type Query, type ReadFreshness } from '../outputs/output.ts';
import { nowMs, Process } from '../platform/scheduler.ts';
import { connect } from './users.ts';

/**
 * The data that a reader can lose permission to read. `details` is the `json` layout; `holds` is the markers or
 * overrides.
 */
export type Denial = 'everything' | 'details' | 'holds';

/** The latest result of one query on one output. */
export interface QueryResult {
  readonly output: Output;
  readonly query: Query;
  /** Undefined until the first result after the most recent start. */
  ports: readonly number[] | undefined;
  onChange(): void;
}

export class Reader {
  readonly name: string;
  readonly ip: string;
  readonly program: Program;
  readonly results: readonly QueryResult[];
  /** Undefined while the reader is not running. */
  startedMs: number | undefined;
  /** Remains set until the reader must have noticed that the permission was restored. */
  denial: Denial | undefined;
  readFreshness: ReadFreshness = () => undefined;
  readonly #journal: Journal;
  #process: Process | undefined;
  #savedState: string | undefined;

  constructor(program: Program, ip: string, journal: Journal) {
    this.name = program.name;
    this.ip = ip;
    this.program = program;
    this.results = program.outputs.flatMap((output) =>
      output.queries.map((query) => ({ output, query, ports: undefined, onChange() {} })),
    );
    this.#journal = journal;
  }

  async start(): Promise<void> {
    this.#process = new Process(this.ip);
    this.readFreshness = await this.#process.call(() =>
      this.program.start({
        client: connect(this.name),
        log: this.#journal.createLogger(this.name),
        storage: {
          load: async () => (this.#savedState === undefined ? undefined : JSON.parse(this.#savedState)),
          save: async (state) => {
            this.#savedState = [...serializeSavedCatalog(state)].join('');
          },
        },
        reportResult: (output, query, ports) => this.#recordResult(output, query, ports),
      }),
    );
    this.startedMs = nowMs();
  }

  kill(): void {
    this.#process?.kill();
    this.startedMs = undefined;
    for (const result of this.results) result.ports = undefined;
  }

  #recordResult(output: Output, query: Query, unsortedPorts: readonly number[]): void {
    const result = this.results.find((candidate) => candidate.output === output && candidate.query === query);
    // A renamed host registers each address twice.
    const ports = [...new Set(unsortedPorts)].sort((a, b) => a - b);
    if (result === undefined || result.ports?.join() === ports.join()) return;
    result.ports = ports;
    this.#journal.note(output.name, `${formatQuery(query)} = [${ports.join(' ')}]`);
    result.onChange();
  }
}

import { formatQuery, type Output, type Query } from '../outputs/output.ts';
import { nowMs } from '../platform/scheduler.ts';
import type { Instance } from '../system/instance.ts';
import type { QueryResult, Reader } from '../system/reader.ts';
import { RECONNECT_MS } from './bounds.ts';
import { Stopwatch } from './stopwatch.ts';
import type { InstanceTruth } from './truth.ts';

/** A single list from a single output, with the instances that belong in it. */
export class View {
  readonly reader: Reader;
  readonly output: Output;
  readonly query: Query;
  /**
   * Whether only instances that receive traffic count. A list with only weight-0 instances is as bad as an empty list.
   */
  readonly isWeighted: boolean;
  /** All instances of the service. */
  readonly service: readonly InstanceTruth[];
  readonly instances: readonly InstanceTruth[];
  /** Runs while the reader is up and has access to the store. */
  readonly connected = new Stopwatch();
  /** Undefined while a restarted reader has no list yet. */
  ports: readonly number[] | undefined;
  changedMs = 0;
  /** When the reader was last up to date before its latest interruption. */
  interruptedMs = Number.POSITIVE_INFINITY;
  /** When the reader last lacked permission to read the markers. */
  markersDeniedMs = Number.NEGATIVE_INFINITY;
  #currentMs = 0;
  readonly #result: QueryResult;
  #unfilteredPorts: QueryResult['ports'];

  constructor(reader: Reader, result: QueryResult, isWeighted: boolean, truths: readonly InstanceTruth[]) {
    this.reader = reader;
    this.output = result.output;
    this.query = result.query;
    this.isWeighted = isWeighted;
    this.service = truths.filter(({ instance }) => instance.name === result.query.service);
    this.instances = this.service.filter(({ instance }) => this.matches(instance) && !this.#isIgnored(instance));
    this.#result = result;
  }

  /** Negative if the reader is not connected. */
  get connectedMs(): number {
    return this.connected.ms;
  }

  get isFiltered(): boolean {
    return this.query.tag !== undefined || this.query.zone !== undefined;
  }

  matches({ traits }: Instance): boolean {
    const { tag = traits.tag, zone = traits.zone } = this.query;
    return tag === traits.tag && zone === traits.zone;
  }

  includes({ instance }: InstanceTruth): boolean {
    return this.ports?.includes(instance.port) === true;
  }

  refresh(): void {
    if (this.reader.denial === 'holds' || this.reader.denial === 'everything') this.markersDeniedMs = nowMs();
    if (this.connectedMs >= RECONNECT_MS) this.#currentMs = nowMs();
    else if (this.connectedMs < 0) this.interruptedMs = this.#currentMs;
    if (this.#unfilteredPorts === this.#result.ports) return;
    this.#unfilteredPorts = this.#result.ports;
    this.changedMs = nowMs();
    this.ports = this.#unfilteredPorts?.filter(
      (port) => !this.service.some(({ instance }) => instance.port === port && this.#isIgnored(instance)),
    );
  }

  toString(): string {
    const weights = this.isWeighted ? ' (without weight 0)' : '';
    return `${this.output.name} lists ${formatQuery(this.query)} = [${this.ports?.join(' ') ?? ''}]${weights}`;
  }

  #isIgnored({ traits }: Instance): boolean {
    return this.isWeighted && traits.weight === 0;
  }
}

/** A weighted result is checked twice: once in full, and once for only the instances that receive traffic. */
export function listViews(reader: Reader, result: QueryResult, truths: readonly InstanceTruth[]): View[] {
  const [plain, weighted] = [false, true].map((isWeighted) => new View(reader, result, isWeighted, truths)) as [
    View,
    View,
  ];
  const { weights } = result.output;
  if (weights === 'hidden') return [plain];
  return weights === 'applied' || plain.isFiltered || plain.instances.length === weighted.instances.length
    ? [weighted]
    : [plain, weighted];
}

/** The instances of a service, as `roster registrator` registers them, followed live. */
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import { within } from '../../lib/host/wait.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { mergeRecords } from '../../model/services/catalog.ts';
import { formatEndpoint, type Instance } from '../../model/services/instance.ts';
import { DEFAULT_PREFIXES, type InstanceRecord, readInstance } from '../../model/services/layout.ts';
import { namesCheck, wrong } from '../call-options.ts';
import { prefixRange } from '../key.ts';
import type { KeyCalls } from '../key-calls.ts';
import { Live, type LiveOptions } from '../live/live.ts';
import type { Snapshot } from '../live/snapshot-file.ts';
import { mirror } from '../mirror/mirror.ts';
import { SkippedKeys, warnOfSkipped } from '../skipped-keys.ts';
import { textOf } from '../text/entry.ts';
import { type KnownInstance, VanishGuard } from './vanish-guard.ts';

const KEEP_MS = 60_000;

export interface ResolveOptions extends LiveOptions {
  /** The prefix or prefixes of the registrator's layouts. Default `/services` and `/catalog`. */
  prefix?: string | readonly string[];
  /** Prefer instances whose attribute `zone` has this value. */
  zone?: string;
  /** How long to keep instances if over half of them disappear together, in milliseconds. Default 60,000. */
  keepMs?: number;
}

export interface PickOptions {
  /** Overrides the zone of the service. */
  zone?: string;
  /** Instances that have just failed. */
  except?: Iterable<Pick<Instance, 'id'>>;
}

const checkResolve = namesCheck<ResolveOptions>({
  prefix: 'call',
  zone: 'call',
  keepMs: 'call',
  snapshot: 'call',
  signal: 'call',
});
const checkPick = namesCheck<PickOptions>({ zone: 'call', except: 'call' });

/** An instance that can be used. */
export interface ServiceInstance extends KnownInstance {
  /** `ip:port`, ready for a URL. */
  readonly address: string;
}

export class Service extends Live<readonly ServiceInstance[]> {
  readonly name: string;
  readonly #client: KeyCalls;
  readonly #prefixes: readonly string[];
  readonly #zone: string | undefined;
  readonly #guard: VanishGuard;
  readonly #skipped = new SkippedKeys(warnOfSkipped);
  #expiry: NodeJS.Timeout | undefined;

  constructor(client: KeyCalls, name: string, options: ResolveOptions) {
    if (typeof name !== 'string' || name === '' || name.includes('/')) throw wrong('name', 'a service name', name);
    checkResolve('resolve', options);
    const roots = [options.prefix ?? Object.values(DEFAULT_PREFIXES)].flat();
    const prefixes = roots.map((root) => `${root.replace(/\/+$/, '')}/${name}/`);
    super(prefixes, client.closed, options);
    this.name = name;
    this.#client = client;
    this.#prefixes = prefixes;
    this.#zone = options.zone;
    this.#guard = new VanishGuard(options.keepMs ?? KEEP_MS);
  }

  /**
   * Chooses an instance at random, by weight: one in the own zone if there is any. Throws an error of the kind
   * `unreachable` if no instance is up.
   */
  pick(options: PickOptions = {}): ServiceInstance {
    checkPick('pick', options);
    const { zone = this.#zone, except = [] } = options;
    const failed = new Set(Array.from(except, ({ id }) => id));
    const usable = this.value.filter(({ id, weight }) => weight > 0 && !failed.has(id));
    const near = zone === undefined ? [] : usable.filter(({ attrs }) => attrs.zone === zone);
    const candidates = near.length > 0 ? near : usable;
    let ticket = Math.random() * candidates.reduce((sum, { weight }) => sum + weight, 0);
    const chosen = candidates.find(({ weight }) => {
      ticket -= weight;
      return ticket < 0;
    });
    if (chosen === undefined)
      throw otherError(GrpcStatus.UNAVAILABLE, `service ${this.name} has no available instances`);
    return chosen;
  }

  override close(): void {
    clearTimeout(this.#expiry);
    super.close();
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    const layers = this.#prefixes.map((prefix) => ({ prefix, values: new Map<string, string>(), revision: 0 }));
    const update = async (): Promise<void> => {
      if (layers.some(({ revision }) => revision === 0)) return;
      const revision = Math.max(...layers.map((layer) => layer.revision));
      await this.received({
        revision,
        layers: layers.map(({ prefix, values }) => ({ prefix, values: Object.fromEntries(values) })),
      });
      clearTimeout(this.#expiry);
      const next = this.#guard.nextMs;
      if (next !== undefined && !signal.aborted) {
        this.#expiry = setTimeout(() => void update(), next - performance.now()).unref();
      }
    };
    await within(signal, (until) => Promise.race(layers.map((layer) => this.#followLayer(layer, update, until))));
  }

  async #followLayer(
    layer: { readonly prefix: string; readonly values: Map<string, string>; revision: number },
    update: () => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    const { prefix, values } = layer;
    const idOf = ({ key }: KeyValue) => byteStringToUtf8(key).slice(prefix.length);
    // The first layer uses the default source, under which `Live` reports errors of its own.
    const source = prefix === this.#prefixes[0] ? undefined : prefix;
    for await (const step of mirror(this.#client, prefixRange(prefix), this.mirrorOptions(signal, source))) {
      if (step.kind === 'progress') continue;
      if (step.kind === 'list') {
        values.clear();
        for (const kv of step.kvs) values.set(idOf(kv), textOf(kv.value));
      } else {
        for (const { type, kv } of step.events) {
          if (type === EventType.values.DELETE) values.delete(idOf(kv));
          else values.set(idOf(kv), textOf(kv.value));
        }
      }
      layer.revision = step.revision;
      await update();
    }
  }

  protected interpret({ layers }: Snapshot): ServiceInstance[] {
    const records: InstanceRecord[] = [];
    const keys = new Set<string>();
    for (const { prefix, values } of layers) {
      for (const [id, text] of Object.entries(values)) {
        const key = prefix + id;
        const record = readInstance(`${this.name}/${id}`, text);
        keys.add(key);
        this.#skipped.set(key, record instanceof InvalidRecord ? record.reason : undefined);
        if (!(record instanceof InvalidRecord)) records.push(record);
      }
    }
    this.#skipped.retain(keys);
    this.#skipped.flush();
    // Callers connect to the port.
    const instances = mergeRecords(records).flatMap(({ instance }) => (instance.port === 0 ? [] : instance));
    return this.#guard
      .update(instances, performance.now())
      .map((instance) => ({ ...instance, address: formatEndpoint(instance) }));
  }

  protected override isWorthSaving(instances: readonly ServiceInstance[]): boolean {
    return instances.length > 0 && !instances.some(({ held }) => held);
  }
}

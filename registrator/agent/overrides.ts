/**
 * Overrides are keys under `/_roster/overrides/` that let an operator drain a service, put it in maintenance or change
 * its weight, wherever its agent runs. Each agent watches only the overrides for its own instances and their node, so a
 * drain wakes a single agent.
 */

import { isDeepStrictEqual } from 'node:util';
import type { CallOptions } from '../../client/kv/api.ts';
import { DENIED_RETRY_MS, ignoreDenial, isDenial } from '../../client/kv/denial.ts';
import { decodeText, keyBytes, prefixRange, type RequestRange } from '../../client/kv/key.ts';
import type { KeyCalls } from '../../client/kv/key-calls.ts';
import { get } from '../../client/kv/txn.ts';
import type { Freshness, FreshnessTracker } from '../../client/mirror/freshness.ts';
import { type RangeList, readAndConfirm, toLists, waitForChange } from '../../client/mirror/mirror.ts';
import { trackFreshness } from '../../client/mirror/report.ts';
import { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { Logger } from '../../lib/log/log.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { parseObjectOrEmpty } from '../../model/json.ts';
import { stripPort } from '../../model/services/former-id.ts';
import { formatNodeDrainKey, NODE_DRAINS_PREFIX } from '../../model/services/node-drain.ts';
import { OVERRIDES_PREFIX, type Override, parseOverride } from '../../model/services/override.ts';
import type { AgentService } from '../service/service.ts';
import type { RemoteInput } from '../write/reconcile.ts';
import type { RunningAgent } from './agent.ts';

/**
 * All ranges are read in one transaction. Above this limit, the agent falls back to watching whole services, and then
 * all overrides.
 */
export const OVERRIDE_RANGES_MAX = 100;

/** Maps each path under the overrides prefix to whether it is matched as a prefix. */
type Scope = ReadonlyMap<string, boolean>;
/** Keyed by `<name>/<id>`. */
type StoredOverrides = ReadonlyMap<string, { readonly text: string; readonly revision: number }>;
type RangeResults = readonly (RangeList & RequestRange)[];
type OverrideTarget = Pick<RunningAgent, 'permittedServices' | 'setOverrides' | 'setOverrideSource'>;

export interface DrainedInstance {
  readonly service: AgentService;
  /** The revision at which its override last changed. */
  readonly revision: number;
}

/** A nonexistent key, watched so that an agent with no instances still detects outages. */
const IDLE_SCOPE: Scope = new Map([['', false]]);

const NODE_DRAINS_PATH = NODE_DRAINS_PREFIX.slice(OVERRIDES_PREFIX.length);

function findScope(services: ReadonlyMap<string, AgentService>): Scope {
  return new Map([...findInstanceScope(services), ...findNodeScope(services)]);
}

/** A host's agent reads one key. An agent for a cluster reads the drains of all nodes. */
function findNodeScope(services: ReadonlyMap<string, AgentService>): Scope {
  const [first] = services.values();
  if (first?.node === undefined) return new Map();
  for (const { node, attrs } of services.values())
    if (node !== first.node || attrs.cluster !== undefined) return new Map([[NODE_DRAINS_PATH, true]]);
  return new Map([[formatNodeDrainKey(first.node).slice(OVERRIDES_PREFIX.length), false]]);
}

function findInstanceScope(services: ReadonlyMap<string, AgentService>): Scope {
  const paths = new Map<string, boolean>();
  for (const [path, { name, consul }] of services) {
    if (paths.size > OVERRIDE_RANGES_MAX) break;
    // A Consul service keeps the overrides of its former IDs.
    const stem = consul === undefined ? path : stripPort(path);
    paths.set(stem, stem.endsWith(':'));
    if (consul?.formerId !== undefined) paths.set(`${name}/${consul.formerId}`, consul.formerId.endsWith(':'));
  }
  if (paths.size <= OVERRIDE_RANGES_MAX) return paths;
  const names = new Set<string>();
  for (const { name } of services.values())
    if (names.add(name).size > OVERRIDE_RANGES_MAX) return new Map([['', true]]);
  return new Map([...names].map((name) => [`${name}/`, true]));
}

/** A user with permissions for single services cannot read node drains, but must still apply its own overrides. */
function readScope(client: KeyCalls, scope: Scope, options: CallOptions): Promise<RangeResults> {
  return readRanges(client, scope, options).catch((error: unknown) => {
    const own = new Map([...scope].filter(([path]) => path.includes('/')));
    if (!isDenial(error) || own.size === 0 || own.size === scope.size) throw error;
    return readRanges(client, own, options);
  });
}

async function readRanges(client: KeyCalls, scope: Scope, options: CallOptions): Promise<RangeResults> {
  const ranges = [...scope].map(([path, isPrefix]) =>
    isPrefix ? prefixRange(OVERRIDES_PREFIX + path) : { key: keyBytes(OVERRIDES_PREFIX + path), range_end: '' },
  );
  return toLists(ranges, await client.txn({ success: ranges.map((range) => get(range)) }, options));
}

function toValues(lists: RangeResults): StoredOverrides {
  const kvs = lists.flatMap((list) => list.kvs);
  return new Map(
    kvs.map(({ key, value, mod_revision: revision }) => [
      byteStringToUtf8(key).slice(OVERRIDES_PREFIX.length),
      { text: decodeText(value), revision },
    ]),
  );
}

/** Skips warnings for invalid values that are already in `known`. */
function parseOverrides(values: StoredOverrides, log: Logger, known?: StoredOverrides): Map<string, Override> {
  const overrides = new Map<string, Override>();
  for (const [service, { text }] of values) {
    const found = parseOverride(text);
    if (!(found instanceof InvalidRecord)) overrides.set(service, found);
    else if (known?.get(service)?.text !== text)
      log.warn({ service, reason: found.reason }, 'invalid override ignored');
  }
  return overrides;
}

/** Returns the services' current overrides, or an empty map if the store cannot be read. */
export async function readOverrides(
  client: KeyCalls,
  services: ReadonlyMap<string, AgentService>,
  log: Logger,
): Promise<ReadonlyMap<string, Override>> {
  try {
    return parseOverrides(toValues(await readScope(client, findScope(services), {})), log);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
    return new Map();
  }
}

/** Applies the overrides to an agent as they change. Create it right after the agent, before its first write. */
export class OverrideWatch implements RemoteInput {
  readonly #client: KeyCalls;
  readonly #agent: OverrideTarget;
  readonly #log: Logger;
  readonly #tracker: FreshnessTracker;
  readonly #runLoop: Promise<void>;
  /** Cancels the current watches. */
  #watchController = new AbortController();
  /** Results read by {@link refresh} that the next round will watch. */
  #unwatchedResults: RangeResults | undefined;
  /** The scope of the latest read, even if that read was denied. */
  #scope = IDLE_SCOPE;
  #isScopeDenied = false;
  #values: StoredOverrides = new Map();
  /** Serializes reads, so that an older result never overwrites a newer one. */
  #readQueue: Promise<unknown> = Promise.resolve();
  #isDenied = false;
  #isClosed = false;

  constructor(client: KeyCalls, agent: OverrideTarget, log: Logger) {
    this.#client = client;
    this.#agent = agent;
    this.#log = log;
    this.#tracker = trackFreshness('overrides', log);
    agent.setOverrideSource(this);
    this.#runLoop = this.#run();
  }

  /** Undefined if the agent has never had permission to read the overrides. */
  get freshness(): Freshness | undefined {
    return this.#isDenied ? undefined : this.#tracker.freshness;
  }

  /** Lists the agent's instances that have a state override, keyed by `<name>/<id>`. */
  listDrainedInstances(): Map<string, DrainedInstance> {
    if (this.#values.size === 0) return new Map();
    const services = this.#agent.permittedServices();
    return new Map(
      [...this.#values].flatMap(([path, { text, revision }]) => {
        const service = services.get(path);
        return service === undefined || parseObjectOrEmpty(text).state === undefined
          ? []
          : [[path, { service, revision }] as const];
      }),
    );
  }

  isComplete(): boolean {
    return this.#isClosed || this.#covers(findScope(this.#agent.permittedServices()));
  }

  async refresh(options: CallOptions): Promise<void> {
    if (this.#isClosed) return;
    await this.#read(options, (lists) => {
      this.#unwatchedResults = lists;
      this.#watchController.abort();
    }).catch(ignoreDenial);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#watchController.abort();
    this.#tracker.close();
    await this.#runLoop;
  }

  #covers(scope: Scope): boolean {
    // A subset of a denied scope may still be readable.
    if (this.#isScopeDenied && scope.size > 0 && scope.size < this.#scope.size) return false;
    return [...scope].every(([path, isPrefix]) => this.#scope.get(path) === isPrefix);
  }

  async #run(): Promise<void> {
    let hasLogged = false;
    const onConfirmed = (): void => {
      this.#isDenied = false;
    };
    // The agent's user needs this permission only if operators use overrides.
    const onDenied = (error: RosterError): number => {
      if (!hasLogged && this.#scope !== IDLE_SCOPE) {
        hasLogged = true;
        this.#log.info({ reason: error.message }, 'cannot read operator overrides');
      }
      this.#isDenied = true;
      return DENIED_RETRY_MS;
    };
    while (!this.#isClosed) {
      this.#watchController = new AbortController();
      const { signal } = this.#watchController;
      const options = { signal, tracker: this.#tracker, onConfirmed, onDenied };
      const unwatched = this.#unwatchedResults;
      this.#unwatchedResults = undefined;
      const lists = await readAndConfirm(options, async () => unwatched ?? this.#read({ signal }));
      if (lists !== undefined) await waitForChange(this.#client, lists, { ...options, endsOnReconnect: true });
    }
  }

  #read(options: CallOptions, onWidened?: (lists?: RangeResults) => void): Promise<RangeResults> {
    const reading = this.#readQueue.then(async () => {
      const services = this.#agent.permittedServices();
      // A user with only per-service permissions would be denied the idle scope.
      const scope = services.size === 0 ? this.#scope : findScope(services);
      const cover = (lists?: RangeResults): void => {
        if (!this.#covers(scope)) onWidened?.(lists);
        this.#scope = scope;
        this.#isScopeDenied = lists === undefined;
      };
      const lists = await readScope(this.#client, scope, options).catch((error: unknown) => {
        if (isDenial(error)) cover();
        throw error;
      });
      cover(lists);
      this.#apply(toValues(lists));
      return lists;
    });
    this.#readQueue = reading.catch(() => {});
    return reading;
  }

  #apply(values: StoredOverrides): void {
    if (isDeepStrictEqual(values, this.#values)) return;
    this.#agent.setOverrides(parseOverrides(values, this.#log, this.#values));
    this.#values = values;
  }
}

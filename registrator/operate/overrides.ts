/**
 * Overrides: keys below `/_roster/overrides/` with which an operator drains a service, takes it out of use or changes its
 * weight, wherever its agent runs. Each agent follows them and applies those of its own services.
 */
import { prefixRange } from '../../client/key.ts';
import type { KeyCalls } from '../../client/key-calls.ts';
import type { Freshness } from '../../client/mirror/freshness.ts';
import { mirror } from '../../client/mirror/mirror.ts';
import { trackFreshness } from '../../client/mirror/report.ts';
import { readAll } from '../../client/pages.ts';
import { Checkpoint } from '../../client/watch/checkpoint.ts';
import { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import type { Logger } from '../../lib/host/log.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { OVERRIDES_PREFIX, type Override, readOverride } from '../../model/services/override.ts';
import type { RunningAgent } from '../agent.ts';

/** Delay before the overrides are read again after the store has denied the permission. */
const DENIED_RETRY_MS = 60_000;

/** The overrides by `<name>/<id>`, as the store has them. */
class Overrides {
  readonly all = new Map<string, Override>();
  /** Also has the invalid ones. */
  readonly #revisions = new Map<string, number>();
  readonly #log: Logger;

  constructor(log: Logger) {
    this.#log = log;
  }

  replace(kvs: readonly KeyValue[]): void {
    this.all.clear();
    this.#revisions.clear();
    for (const kv of kvs) this.apply(kv, false);
  }

  matches(kvs: readonly KeyValue[]): boolean {
    return kvs.length === this.#revisions.size && kvs.every((kv) => this.#revisions.get(kv.key) === kv.mod_revision);
  }

  apply(kv: KeyValue, deleted: boolean): void {
    const service = byteStringToUtf8(kv.key).slice(OVERRIDES_PREFIX.length);
    this.all.delete(service);
    this.#revisions.delete(kv.key);
    if (deleted) return;
    this.#revisions.set(kv.key, kv.mod_revision);
    const found = readOverride(Buffer.from(kv.value).toString('utf8'));
    if (found instanceof InvalidRecord) this.#log.warn({ service, reason: found.reason }, 'invalid override ignored');
    else this.all.set(service, found);
  }
}

/** Returns the current overrides; none if the store cannot be read. */
export async function readOverrides(client: KeyCalls, log: Logger): Promise<ReadonlyMap<string, Override>> {
  const overrides = new Overrides(log);
  try {
    overrides.replace((await client.getPrefix(OVERRIDES_PREFIX)).kvs);
  } catch (error) {
    if (!(error instanceof RosterError)) throw error;
  }
  return overrides.all;
}

export interface OverrideWatch {
  /** Undefined if the agent has never had the permission to read the overrides. */
  readonly freshness: Freshness | undefined;
  close(): Promise<void>;
}

type OverriddenAgent = Pick<RunningAgent, 'override'> & Partial<Pick<RunningAgent, 'refreshOverridesWith'>>;

/** Applies the overrides to the agent as they change. */
export function watchOverrides(client: KeyCalls, agent: OverriddenAgent, log: Logger): OverrideWatch {
  const range = prefixRange(OVERRIDES_PREFIX);
  const overrides = new Overrides(log);
  const tracker = trackFreshness('overrides', log);
  let stop = new AbortController();
  let isDenied = false;
  const options = {
    tracker,
    onConfirmed: () => {
      isDenied = false;
    },
    // The agent waits for the overrides before it registers anything. It reports a rejection when it tries to write.
    onError: (error: RosterError) => {
      if (error.kind === 'refused') agent.override(overrides.all);
    },
    // An agent's user does not need this permission unless operators use overrides.
    onDenied: (error: RosterError) => {
      if (!isDenied) log.info({ reason: error.message }, 'cannot read operator overrides');
      isDenied = true;
      agent.override(overrides.all);
      return DENIED_RETRY_MS;
    },
  };
  const follow = async (signal: AbortSignal, from?: Checkpoint): Promise<void> => {
    for await (const update of mirror(client, range, { ...options, signal, from })) {
      if (signal.aborted) return;
      if (update.kind === 'progress') continue;
      if (update.kind === 'list') overrides.replace(update.kvs);
      else for (const { type, kv } of update.events) overrides.apply(kv, type === EventType.values.DELETE);
      agent.override(overrides.all);
    }
  };
  let running = follow(stop.signal);
  agent.refreshOverridesWith?.(async (call) => {
    const list = await readAll(client, range, call).catch((error: unknown) => {
      if (!(error instanceof RosterError) || error.kind !== 'refused') throw error;
    });
    if (list === undefined || stop.signal.aborted || overrides.matches(list.kvs)) return;
    // The watch would otherwise deliver older changes later.
    stop.abort();
    stop = new AbortController();
    overrides.replace(list.kvs);
    agent.override(overrides.all);
    running = Promise.all([running, follow(stop.signal, new Checkpoint(client, range, list))]).then(() => {});
  });
  return {
    get freshness() {
      return isDenied ? undefined : tracker.freshness;
    },
    async close() {
      stop.abort();
      tracker.close();
      await running;
    },
  };
}

/**
 * Overrides: keys below `/_roster/overrides/` with which an operator drains a service, takes it out of use or changes its
 * weight, wherever its agent runs. Each agent follows them and applies those of its own services.
 */
import { follow } from '../../client/follow.ts';
import type { KeyCalls } from '../../client/key-calls.ts';
import { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import type { Logger } from '../../lib/host/log.ts';
import { sleep } from '../../lib/host/wait.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { type Override, OVERRIDES_PREFIX, readOverride } from '../../model/services/override.ts';
import type { RunningAgent } from '../agent.ts';

/** Delay before the overrides are read again after the store has refused it, in milliseconds. */
const REFUSED_MS = 60_000;

/** The overrides by `<name>/<id>`, as the store has them. */
class Overrides {
  readonly all = new Map<string, Override>();
  readonly #log: Logger;

  constructor(log: Logger) {
    this.#log = log;
  }

  replace(kvs: readonly KeyValue[]): void {
    this.all.clear();
    for (const kv of kvs) this.apply(kv, false);
  }

  apply(kv: KeyValue, deleted: boolean): void {
    const service = byteStringToUtf8(kv.key).slice(OVERRIDES_PREFIX.length);
    this.all.delete(service);
    if (deleted) return;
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

/** Follows the overrides until the returned function is called. */
export function followOverrides(
  client: KeyCalls,
  agent: Pick<RunningAgent, 'override'>,
  log: Logger,
): () => Promise<void> {
  const stop = new AbortController();
  const following = followUntil(stop.signal, client, agent, log);
  return async () => {
    stop.abort();
    await following;
  };
}

async function followUntil(
  signal: AbortSignal,
  client: KeyCalls,
  agent: Pick<RunningAgent, 'override'>,
  log: Logger,
): Promise<void> {
  const overrides = new Overrides(log);
  let trouble = '';
  while (!signal.aborted) {
    try {
      for await (const step of follow(client, OVERRIDES_PREFIX, signal, { prefix: true })) {
        trouble = '';
        if (step.kind === 'list') overrides.replace(step.kvs);
        else for (const { type, kv } of step.events) overrides.apply(kv, type === EventType.values.DELETE);
        agent.override(overrides.all);
      }
    } catch (error) {
      if (!(error instanceof RosterError)) throw error;
      // Without overrides, the user of an agent needs no permission to read them.
      if (error.message !== trouble) log.info({ reason: error.message }, 'cannot read the overrides of operators');
      trouble = error.message;
      agent.override(overrides.all);
      await sleep(REFUSED_MS, signal);
    }
  }
}

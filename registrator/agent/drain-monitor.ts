/**
 * Ends the drains that an instance has inherited with its ID: from a replaced container, or from another node, as a
 * StatefulSet pod does. The instance stays drained until the override is rewritten, so all readers agree on its state.
 */
import { once } from 'node:events';
import { isDenial } from '../../client/kv/denial.ts';
import { decodeText } from '../../client/kv/key.ts';
import type { KeyCalls } from '../../client/kv/key-calls.ts';
import { del, get, getKeyValueAt, put, unchanged } from '../../client/kv/txn.ts';
import { RosterError } from '../../core/errors.ts';
import type { RequestOp } from '../../core/wire/messages.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { parseObjectOrEmpty } from '../../model/json.ts';
import {
  DRAINS_PREFIX,
  dropEndedDrains,
  ENDED_DRAIN_RECORD,
  parseDrainReasons,
  serializeDrainReasons,
  toOverrideState,
} from '../../model/services/drain-record.ts';
import { OVERRIDES_PREFIX, parseOverride, serializeOverride } from '../../model/services/override.ts';
import type { AgentService } from '../service/service.ts';
import type { DrainedInstance } from './overrides.ts';

const RETRY_MS = { first: 100, longest: 30_000 };
/** Changes arrive in bursts, and the agent needs time to write them first. */
const BATCH_MS = 100;

export interface DrainDeps {
  readonly client: KeyCalls;
  /** The root of the `json` layout, whose records name the node and the container. */
  readonly root: string;
  /** Lists the agent's instances that have a state override, keyed by `<name>/<id>`. */
  readonly listDrainedInstances: () => ReadonlyMap<string, DrainedInstance>;
  readonly log: Logger;
}

export class DrainMonitor {
  readonly #deps: DrainDeps;
  readonly #stop = new AbortController();
  /** Each instance's node, container and override revision when last checked, so that unchanged ones need no reads. */
  readonly #checked = new Map<string, string>();
  readonly #runLoop: Promise<void>;
  #changeController = new AbortController();
  #wasDenied = false;

  constructor(deps: DrainDeps) {
    this.#deps = deps;
    this.#runLoop = this.#run();
  }

  /** Call after every change to the instances or their overrides. */
  trigger(): void {
    this.#changeController.abort();
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.trigger();
    await this.#runLoop;
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    let backoff: Backoff | undefined;
    while (!signal.aborted) {
      this.#changeController = new AbortController();
      const changed = this.#changeController.signal;
      if (await this.#checkAll()) {
        backoff = undefined;
        if (!changed.aborted) await once(changed, 'abort');
      } else {
        backoff ??= new Backoff(RETRY_MS.first, RETRY_MS.longest);
        await sleep(backoff.next(), changed);
      }
      await sleep(BATCH_MS, signal);
    }
  }

  /** Returns false if an instance must be checked again. */
  async #checkAll(): Promise<boolean> {
    const drained = this.#deps.listDrainedInstances();
    for (const path of this.#checked.keys()) if (!drained.has(path)) this.#checked.delete(path);
    let isDone = true;
    for (const [path, { service, revision }] of drained) {
      const version = JSON.stringify([service.node, service.container, revision]);
      if (this.#checked.get(path) === version) continue;
      try {
        if (await this.#check(path, service)) this.#checked.set(path, version);
        else isDone = false;
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
        if (!isDenial(error)) return false;
        this.#checked.set(path, version);
        this.#logDenialOnce();
      }
    }
    return isDone;
  }

  async #check(path: string, service: AgentService): Promise<boolean> {
    const { client, root, log } = this.#deps;
    const options = { signal: this.#stop.signal };
    const keys = [OVERRIDES_PREFIX + path, DRAINS_PREFIX + path, root + path] as const;
    const read = await client.txn({ success: keys.map((key) => get(key)) }, options);
    const pairs = keys.map((_, at) => getKeyValueAt(read, at));
    const [override, drain, registered] = pairs;
    if (override === undefined || drain === undefined) return true;
    const current = parseOverride(decodeText(override.value));
    if (current instanceof InvalidRecord) return true;
    const reasons = parseDrainReasons(
      { state: current.state, createRevision: override.create_revision, modRevision: override.mod_revision },
      { value: decodeText(drain.value), modRevision: drain.mod_revision },
    );
    const remaining = dropEndedDrains(reasons, service);
    if (remaining === reasons) return true;
    // A standby may be lagging, and the store may still list the drained instance, which must not receive traffic.
    const { node, container } = parseObjectOrEmpty(registered === undefined ? '{}' : decodeText(registered.value));
    if (node !== service.node || container !== service.container) return false;
    const isReplaced = reasons.container !== remaining.container;
    const success = [
      putOrDelete(keys[0], serializeOverride({ ...current, state: toOverrideState(remaining) }), override.lease),
      putOrDelete(keys[1], isReplaced ? ENDED_DRAIN_RECORD : serializeDrainReasons(remaining), 0n),
    ];
    const compare = keys.map((key, at) => unchanged(key, pairs[at]!.mod_revision));
    const { succeeded } = await client.txn({ compare, success }, options).catch((error: unknown) => {
      if (isDenial(error)) log.warn({ service: path }, 'cannot end the drain; run "rosterctl service resume"');
      throw error;
    });
    if (!succeeded) return false;
    if (isReplaced)
      log.info({ service: path, from: reasons.container, to: container }, 'the drained container was replaced');
    else log.info({ service: path, from: reasons.node, to: node }, 'the instance has left a drained node');
    return true;
  }

  #logDenialOnce(): void {
    if (this.#wasDenied) return;
    this.#wasDenied = true;
    const reason = `the user needs readwrite permission on ${OVERRIDES_PREFIX} and ${DRAINS_PREFIX}`;
    this.#deps.log.info({ reason }, 'new containers and instances that move off a drained node will stay drained');
  }
}

function putOrDelete(key: string, value: string | undefined, lease: bigint): RequestOp {
  return value === undefined ? del(key) : put(key, Buffer.from(value), lease);
}

/** Ends a node drain for an instance that has moved to another node under the same ID, such as a StatefulSet pod. */
import { once } from 'node:events';
import { isDenial } from '../../client/kv/denial.ts';
import { decodeText } from '../../client/kv/key.ts';
import type { KeyCalls } from '../../client/kv/key-calls.ts';
import { del, get, getKeyValueAt, put, unchanged } from '../../client/kv/txn.ts';
import { RosterError } from '../../core/errors.ts';
import type { RequestOp } from '../../core/wire/messages.ts';
import type { Logger } from '../../lib/host/log.ts';
import { Backoff, sleep } from '../../lib/host/wait.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { parseObjectOrEmpty } from '../../model/json.ts';
import {
  DRAINS_PREFIX,
  hasLeftNode,
  parseDrainReasons,
  serializeDrainReasons,
  toOverrideState,
} from '../../model/services/drain-record.ts';
import { OVERRIDES_PREFIX, parseOverride, serializeOverride } from '../../model/services/override.ts';
import type { Service } from '../service/service.ts';

const RETRY_MS = { first: 100, longest: 30_000 };
/** Changes arrive in bursts, and the agent needs time to write them first. */
const BATCH_MS = 100;

export interface NodeDrainDeps {
  readonly client: KeyCalls;
  /** The root of the `json` layout, whose records name the node. */
  readonly root: string;
  /** Lists the agent's instances that have a state override, keyed by `<name>/<id>`. */
  readonly listDrainedInstances: () => ReadonlyMap<string, Service>;
  readonly log: Logger;
}

export class NodeDrainMonitor {
  readonly #deps: NodeDrainDeps;
  readonly #stop = new AbortController();
  /** The node on which each overridden instance was last checked, so that unchanged instances need no reads. */
  readonly #checkedNodes = new Map<string, string | undefined>();
  readonly #runLoop: Promise<void>;
  #changeController = new AbortController();
  #wasDenied = false;

  constructor(deps: NodeDrainDeps) {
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
    const withdrawn = this.#deps.listDrainedInstances();
    for (const path of this.#checkedNodes.keys()) if (!withdrawn.has(path)) this.#checkedNodes.delete(path);
    let isDone = true;
    for (const [path, service] of withdrawn) {
      if (this.#checkedNodes.has(path) && this.#checkedNodes.get(path) === service.node) continue;
      try {
        if (await this.#check(path, service)) this.#checkedNodes.set(path, service.node);
        else isDone = false;
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
        if (!isDenial(error)) return false;
        this.#checkedNodes.set(path, service.node);
        this.#logDenialOnce();
      }
    }
    return isDone;
  }

  async #check(path: string, service: Service): Promise<boolean> {
    const { client, root, log } = this.#deps;
    const options = { signal: this.#stop.signal };
    const keys = [OVERRIDES_PREFIX + path, DRAINS_PREFIX + path, root + path] as const;
    const read = await client.txn({ success: keys.map((key) => get(key)) }, options);
    const pairs = keys.map((_, at) => getKeyValueAt(read, at));
    const [override, drain, registered] = pairs;
    // A drain record older than the override belongs to a previous override that has since been deleted.
    if (override === undefined || drain === undefined || drain.mod_revision < override.create_revision) return true;
    const current = parseOverride(decodeText(override.value));
    if (current instanceof InvalidRecord) return true;
    const { node, ...others } = parseDrainReasons(current.state, decodeText(drain.value));
    if (node === undefined || !hasLeftNode(service, node)) return true;
    // A standby may be lagging, and another agent may still have this ID registered on the drained node.
    if (registered === undefined || parseObjectOrEmpty(decodeText(registered.value)).node !== service.node)
      return false;
    const success = [
      putOrDelete(keys[0], serializeOverride({ ...current, state: toOverrideState(others) }), override.lease),
      putOrDelete(keys[1], serializeDrainReasons(others), 0n),
    ];
    const compare = keys.map((key, at) => unchanged(key, pairs[at]!.mod_revision));
    const { succeeded } = await client.txn({ compare, success }, options);
    if (succeeded) log.info({ service: path, from: node, to: service.node }, 'the instance has left a drained node');
    return succeeded;
  }

  #logDenialOnce(): void {
    if (this.#wasDenied) return;
    this.#wasDenied = true;
    const reason = `the user needs readwrite permission on ${OVERRIDES_PREFIX} and ${DRAINS_PREFIX}`;
    this.#deps.log.info({ reason }, 'instances that move off a drained node will stay drained');
  }
}

function putOrDelete(key: string, value: string | undefined, lease: bigint): RequestOp {
  return value === undefined ? del(key) : put(key, Buffer.from(value), lease);
}

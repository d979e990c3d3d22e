/** A mirror of the keys under `/_roster/nodes/`, reduced to the fields that discovery needs. */

import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType, type KeyValue } from '../../core/wire/messages.ts';
import type { RecordedAgent } from '../../model/fleet/catalog-node.ts';
import { type NodeDetails, parseExternalNode } from '../../model/fleet/node-details.ts';
import { parseNodeKey, parseNodeRecord, readExternalNodeKey } from '../../model/fleet/node-record.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { decodeText } from '../kv/key.ts';
import type { MirrorUpdate } from '../mirror/mirror.ts';

export class NodeRecords {
  /** Keyed by node, then by process. Renderers and `exec` report no details, so they are omitted. */
  readonly #agents = new Map<string, Map<string, NodeDetails>>();
  readonly #externalNodes = new Map<string, NodeDetails>();
  /** Live processes, as `<node>/<process>`. */
  readonly #liveProcesses = new Set<string>();

  /** Prefers a running agent over a record left behind by a stopped agent. */
  findAgent(node: string): RecordedAgent | undefined {
    const agents = [...(this.#agents.get(node) ?? [])]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([process, details]) => ({ details, isAlive: this.#liveProcesses.has(`${node}/${process}`) }));
    return agents.find(({ isAlive }) => isAlive) ?? agents[0];
  }

  findExternal(node: string): NodeDetails | undefined {
    return this.#externalNodes.get(node);
  }

  /** Returns the nodes that may have changed. */
  apply(update: Exclude<MirrorUpdate, { kind: 'progress' }>): string[] {
    if (update.kind === 'events') {
      return update.events.flatMap(({ type, kv }) => this.#store(kv, type === EventType.values.DELETE) ?? []);
    }
    const previousNodes = [...this.#agents.keys(), ...this.#externalNodes.keys()];
    for (const collection of [this.#agents, this.#externalNodes, this.#liveProcesses]) collection.clear();
    return [...previousNodes, ...update.kvs.flatMap((kv) => this.#store(kv, false) ?? [])];
  }

  #store(kv: KeyValue, isDeleted: boolean): string | undefined {
    const key = byteStringToUtf8(kv.key);
    const external = readExternalNodeKey(key);
    if (external !== undefined) {
      setOrDelete(this.#externalNodes, external, isDeleted ? undefined : parseExternalNode(decodeText(kv.value)));
      return external;
    }
    const parsedKey = parseNodeKey(key);
    if (parsedKey === undefined) return undefined;
    const { node, process, isLiveness } = parsedKey;
    if (!isLiveness) {
      const record = isDeleted ? undefined : parseNodeRecord(decodeText(kv.value));
      const agents = this.#agents.get(node) ?? new Map<string, NodeDetails>();
      setOrDelete(agents, process, record instanceof InvalidRecord ? undefined : record?.details);
      setOrDelete(this.#agents, node, agents.size > 0 ? agents : undefined);
    } else if (isDeleted) this.#liveProcesses.delete(`${node}/${process}`);
    else this.#liveProcesses.add(`${node}/${process}`);
    return node;
  }
}

function setOrDelete<T>(map: Map<string, T>, key: string, value: T | undefined): void {
  if (value === undefined) map.delete(key);
  else map.set(key, value);
}

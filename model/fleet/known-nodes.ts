/**
 * What a renderer knows about nodes. A node's record disappears when its agent stops or the store is restored, while its
 * instances may stay in use, so the details are retained for a while, and for as long as an instance is held.
 */
import { isObject, isString } from '../json.ts';
import type { NodeFacts } from './catalog-node.ts';
import { type DatacenterName, updateDatacenterNames } from './datacenter-names.ts';
import { isDatacenterName, type NodeDetails, parseNodeDetails } from './node-details.ts';

/** Long enough for an agent to restart, or to write its record again after a restore. */
export const RETENTION_MS = 5 * 60_000;
/** Above this many nodes without a record, the oldest are forgotten. */
export const RETAINED_NODES_MAX = 10_000;

export type RecordedNode = Pick<NodeFacts, 'agent' | 'external'>;

/** `details` covers everything that templates see of a node, except for its `serfHealth` check. */
export type NodeAspect = 'details' | 'liveness';

export class KnownNodes {
  readonly #nodes = new Map<string, RecordedNode>();
  /** When each retained node lost its record, oldest first. */
  readonly #retainedSinceMs = new Map<string, number>();
  readonly #reportedDatacenters = new Map<string, string>();
  #datacenters: readonly DatacenterName[] = [];

  /** The names other than the default, with the current one first. */
  get datacenters(): string[] {
    return this.#datacenters.map(([name]) => name);
  }

  get(name: string): RecordedNode | undefined {
    return this.#nodes.get(name);
  }

  /** Excludes retained nodes. */
  listRecorded(): string[] {
    return [...this.#nodes.keys()].filter((name) => this.isRecorded(name));
  }

  isRecorded(name: string): boolean {
    return this.#nodes.has(name) && !this.#retainedSinceMs.has(name);
  }

  /** Stores what the node's records currently say, and returns what has changed. */
  update(name: string, recorded: RecordedNode, nowMs: number): NodeAspect | undefined {
    const before = this.isRecorded(name) ? this.#nodes.get(name) : undefined;
    const datacenter = recorded.agent?.details.datacenter;
    if (datacenter === undefined) this.#reportedDatacenters.delete(name);
    else this.#reportedDatacenters.set(name, datacenter);
    if (recorded.agent === undefined && recorded.external === undefined) {
      if (before === undefined) return undefined;
      this.#retain(name, before, nowMs);
      return 'details';
    }
    this.#nodes.set(name, recorded);
    this.#retainedSinceMs.delete(name);
    if (before === undefined || JSON.stringify(toSavedNode(before)) !== JSON.stringify(toSavedNode(recorded)))
      return 'details';
    return before.agent?.isAlive === recorded.agent?.isAlive ? undefined : 'liveness';
  }

  /** Must be called after each batch of updates. Returns whether {@link datacenters} has changed. */
  settleDatacenters(): boolean {
    const before = this.datacenters.join();
    this.#datacenters = updateDatacenterNames(this.#datacenters, this.#reportedDatacenters);
    return this.datacenters.join() !== before;
  }

  /** Forgets the retained nodes that are no longer needed, and returns their names. */
  expire(withHeldInstances: ReadonlySet<string>, nowMs: number): string[] {
    const expired = [...this.#retainedSinceMs].flatMap(([name, sinceMs]) =>
      nowMs - sinceMs >= RETENTION_MS && !withHeldInstances.has(name) ? name : [],
    );
    for (const name of expired) this.#forget(name);
    return expired;
  }

  save(): object {
    const nodes = [...this.#nodes].map(([name, node]) => ({ name, ...toSavedNode(node) }));
    return { datacenters: this.#datacenters, nodes };
  }

  /** The saved nodes count as retained until their records are seen. Skips damaged entries. */
  restore(saved: unknown, nowMs: number): void {
    if (!isObject(saved) || !Array.isArray(saved.nodes) || !Array.isArray(saved.datacenters)) return;
    this.#datacenters = saved.datacenters.filter(isSavedDatacenter);
    for (const node of saved.nodes) {
      if (!isObject(node) || !isString(node.name)) continue;
      const details = parseNodeDetails(node.agent);
      const agent = details && { details, isAlive: false };
      this.#retain(node.name, { agent, external: parseNodeDetails(node.external) }, nowMs);
    }
  }

  #retain(name: string, { agent, external }: RecordedNode, nowMs: number): void {
    this.#nodes.set(name, { agent: agent && { ...agent, isAlive: false }, external });
    this.#retainedSinceMs.set(name, nowMs);
    const [oldest] = this.#retainedSinceMs.keys();
    if (oldest !== undefined && this.#retainedSinceMs.size > RETAINED_NODES_MAX) this.#forget(oldest);
  }

  #forget(name: string): void {
    this.#nodes.delete(name);
    this.#retainedSinceMs.delete(name);
  }
}

/** Omits the checks, because templates see those that are stored with each instance. */
function toSavedNode({ agent, external }: RecordedNode): object {
  const omitChecks = (details: NodeDetails | undefined) => details && { ...details, checks: undefined };
  return { agent: omitChecks(agent?.details), external: omitChecks(external) };
}

const isSavedDatacenter = (value: unknown): value is DatacenterName =>
  Array.isArray(value) && isString(value[0]) && isDatacenterName(value[0]) && isString(value[1]);

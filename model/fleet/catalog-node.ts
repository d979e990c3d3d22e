/** A node in the catalog. If its record is unreadable, everything about it is inferred from its instances. */

import { encodeUtf8 } from '../byte-text.ts';
import type { CatalogInstance } from '../holds/tracked-instance.ts';
import type { CheckResult } from '../services/check-result.ts';
import { resolveConsulAddress } from '../services/consul-view.ts';
import type { Instance } from '../services/instance.ts';
import { sha256 } from '../sha256.ts';
import type { NodeDetails } from './node-details.ts';

export interface NodeIdentity extends Pick<NodeDetails, 'id' | 'meta' | 'taggedAddresses'> {
  readonly name: string;
  /** An IP address or hostname. */
  readonly address: string;
  readonly isServer: boolean;
  /** True if the node was registered through the catalog API and has no agent. */
  readonly isExternal: boolean;
}

export interface NodeHealth {
  /** Excludes `serfHealth`. */
  readonly checks: readonly CheckResult[];
  /** False if the node's agent is gone and no other process keeps an instance registered on it. */
  readonly isAlive: boolean;
  /** True if the node is not alive but clients must keep using its held instances. */
  readonly isHeld: boolean;
}

export interface CatalogNode extends NodeIdentity, NodeHealth {
  /** The revisions at which this reader first saw the node and last saw its identity change. */
  readonly created: number;
  readonly modified: number;
}

export interface RecordedAgent {
  readonly details: NodeDetails;
  readonly isAlive: boolean;
}

export interface NodeFacts {
  readonly agent?: RecordedAgent | undefined;
  readonly external?: NodeDetails | undefined;
  readonly instances: readonly CatalogInstance[];
  isLeased(instance: CatalogInstance): boolean;
}

/** An instance with no node is assigned to a node named after its address. */
export function resolveNodeName({ node, id, ip }: Pick<Instance, 'node' | 'id' | 'ip'>): string {
  return node ?? /^([^:]+):[^:]+:\d+/.exec(id)?.[1] ?? ip;
}

export function identifyNode(name: string, { agent, external, instances, isLeased }: NodeFacts): NodeIdentity {
  const details = agent?.details ?? external;
  const isExternal = (instance: CatalogInstance): boolean =>
    Boolean(external ?? instance.consul) && !isLeased(instance);
  return {
    name,
    id: details?.id,
    address: details?.address ?? guessAddress(instances),
    taggedAddresses: details?.taggedAddresses,
    meta: details?.meta ?? {},
    isServer: agent?.details.isServer ?? false,
    isExternal: agent === undefined && instances.every(isExternal),
  };
}

export function computeNodeHealth({ agent, external, instances, isLeased }: NodeFacts): NodeHealth {
  const isAlive =
    (agent?.isAlive ?? external !== undefined) ||
    instances.some((instance) => !instance.held && (agent === undefined || isLeased(instance)));
  const checked = instances.filter(({ host }) => host !== undefined);
  // A dead agent's record does not reflect the health of instances that are still in use.
  const recorded = agent?.isAlive === false && instances.length > 0 ? undefined : (agent?.details ?? external);
  const checks = recorded?.checks ?? findFirstInstance(checked)?.host?.checks ?? [];
  // `--max-withdrawn` can keep instances in use even though a check is critical.
  const isOverruled = ({ id }: CheckResult): boolean =>
    checked.some(
      ({ state, host }) => state === 'up' && host?.checks.some((each) => each.id === id && isCritical(each)),
    );
  return {
    checks: checks.map((check) => (isCritical(check) && isOverruled(check) ? { ...check, status: 'passing' } : check)),
    isAlive,
    isHeld: !isAlive && instances.some(({ held }) => held),
  };
}

/** For a reader that does not track when the node changed. */
export function deriveNode(name: string, facts: NodeFacts, revision: number): CatalogNode {
  return { ...identifyNode(name, facts), ...computeNodeHealth(facts), created: revision, modified: revision };
}

/** Consul identifies nodes by UUID. Deriving it from the name gives a node the same ID on every reader. */
export function deriveNodeId(node: string): string {
  const hex = sha256(encodeUtf8(node));
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20, 32)].join('-');
}

const isCritical = ({ status }: CheckResult): boolean => status === 'critical';

function guessAddress(instances: readonly CatalogInstance[]): string {
  const first = findFirstInstance(instances);
  return first === undefined ? '127.0.0.1' : resolveConsulAddress(first);
}

/** Picks the same instance on every reader, regardless of the order in which the instances arrived. */
function findFirstInstance(instances: readonly CatalogInstance[]): CatalogInstance | undefined {
  const precedes = (a: CatalogInstance, b: CatalogInstance): boolean => (a.id === b.id ? a.name < b.name : a.id < b.id);
  return instances.length === 0 ? undefined : instances.reduce((first, each) => (precedes(each, first) ? each : first));
}

export const DEFAULT_DATACENTER = 'dc1';

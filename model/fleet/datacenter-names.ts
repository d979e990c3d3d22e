/**
 * Derives the name of the datacenter from the agents' records. Often only the agents that serve the Consul API or DNS
 * are given the name, so any name outranks the default. A name outlives the records, because those disappear whenever
 * an agent stops or the store is restored.
 */
import { DEFAULT_DATACENTER } from './catalog-node.ts';

/** Further names are ignored. */
export const DATACENTER_NAMES_MAX = 16;

/** A name, and the node that last reported it. */
export type DatacenterName = readonly [name: string, node: string];

/**
 * Returns the names that refer to the datacenter, with the current one first. `reports` maps nodes to the names in their
 * records. A name is dropped once no agent reports it and the last one that did reports another.
 */
export function updateDatacenterNames(
  known: readonly DatacenterName[],
  reports: ReadonlyMap<string, string>,
): DatacenterName[] {
  const reporters = new Map([...reports].map(([node, name]) => [name, node]));
  reporters.delete(DEFAULT_DATACENTER);
  const names = new Set([...known.map(([name]) => name), ...[...reporters.keys()].sort()]);
  const reported = [...names].flatMap((name): DatacenterName[] => {
    const node = reporters.get(name);
    return node === undefined ? [] : [[name, node]];
  });
  const remembered = known.filter(([name, node]) => !reporters.has(name) && !reports.has(node));
  return [...reported, ...remembered].slice(0, DATACENTER_NAMES_MAX);
}

/**
 * Builds the keys that agents and renderers write, so that tests can simulate a fleet without running its processes.
 */
import { formatNodeKey, type NodeRecord, serializeNodeRecord } from '../../../model/fleet/node-record.ts';
import type { InstanceDefinition } from '../../../model/services/instance.ts';
import { DEFAULT_PREFIXES, formatInstanceKey, serializeInstance } from '../../../model/services/layout.ts';

export type Keys = Record<string, string>;

export const EMPTY_RECORD: NodeRecord = {
  role: 'agent',
  version: '0.5.0',
  instances: 0,
  services: {},
  uses: [],
  stale: [],
  holds: [],
};

export function buildInstanceKeys(name: string, node: string, fields: Partial<InstanceDefinition> = {}): Keys {
  const defaults = { ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', tags: [], attrs: {} } as const;
  const definition = { name, id: `${node}:${name}:80`, node, origin: 'file:test', ...defaults, ...fields };
  const keys: Keys = {};
  for (const layout of ['address', 'json'] as const) {
    const value = serializeInstance(layout, definition);
    if (value !== undefined) keys[formatInstanceKey(DEFAULT_PREFIXES[layout], definition)] = value;
  }
  return keys;
}

export function buildProcessKeys(node: string, fields: Partial<NodeRecord>, isAlive = true, process = 'agent'): Keys {
  return {
    [formatNodeKey({ node, process, isLiveness: false })]: serializeNodeRecord({ ...EMPTY_RECORD, ...fields }),
    ...(isAlive && { [formatNodeKey({ node, process, isLiveness: true })]: '0' }),
  };
}

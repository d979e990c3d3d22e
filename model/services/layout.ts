/**
 * Instance key layouts. Keys have the form `<prefix>/<name>/<id>`. The value is `ip:port` in the `address` layout and a
 * document in the `json` layout.
 */
import { InvalidRecord } from '../invalid-record.ts';
import {
  formatEndpoint,
  type Instance,
  type InstanceDefinition,
  type InstanceName,
  parseEndpointRecord,
  parseInstanceDocument,
  toDocument,
} from './instance.ts';

export const DEFAULT_PREFIXES = { address: '/services', json: '/catalog' } as const;
export type InstanceLayout = keyof typeof DEFAULT_PREFIXES;
export const INSTANCE_LAYOUTS: readonly InstanceLayout[] = ['address', 'json'];

export interface InstanceRecord {
  readonly layout: InstanceLayout;
  readonly instance: Instance;
}

/** `/services`, `services/` and `services` are equivalent. The empty prefix is the root. */
export function normalizePrefix(prefix: string): string {
  const inner = prefix.replace(/^\/+|\/+$/g, '');
  return inner === '' ? '' : `/${inner}`;
}

/** `prefix` has no trailing slash. */
export function formatInstanceKey(prefix: string, { name, id }: InstanceName): string {
  return `${prefix}/${name}/${id}`;
}

/** Returns undefined if the layout omits the instance: `address` can express neither a state nor a missing port. */
export function serializeInstance(layout: InstanceLayout, definition: InstanceDefinition): string | undefined {
  if (layout === 'json') return JSON.stringify(toDocument(definition));
  return definition.state === 'up' && definition.port !== 0 ? formatEndpoint(definition) : undefined;
}

/**
 * `path` is the key without its prefix: `<name>/<id>`. The layout is inferred from the value, regardless of the prefix.
 */
export function parseInstanceRecord(path: string, value: string): InstanceRecord | InvalidRecord {
  const [name, id, extra] = path.split('/', 3);
  if (!name || !id || extra !== undefined) return new InvalidRecord('the key must be <prefix>/<name>/<id>');
  const layout = value.startsWith('{') ? 'json' : 'address';
  const instance = (layout === 'json' ? parseInstanceDocument : parseEndpointRecord)({ name, id }, value);
  return instance instanceof InvalidRecord ? instance : { layout, instance };
}

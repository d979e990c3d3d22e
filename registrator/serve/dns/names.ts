/**
 * Parses names within the domain, using Consul's naming scheme. Each name may be followed by the datacenter, or by the
 * labels `default.ns`, `default.ap` and `DATACENTER.dc`:
 *
 * - `NAME.service` and `TAG.NAME.service`;
 * - `_NAME._tcp.service` (or `_udp`, or a tag), with or without `service`;
 * - `NODE.node`;
 * - `HEX.addr`, the target of SRV records.
 */
import { PROTOCOLS, type Protocol } from '../../../model/services/instance.ts';

export interface ServiceName {
  readonly kind: 'service';
  readonly name: string;
  readonly tag?: string;
  readonly protocol?: Protocol;
}

export type ZoneName =
  | ServiceName
  | { readonly kind: 'node' | 'addr'; readonly name: string }
  /** `parent` is an empty non-terminal. Resolvers that query label by label would stop at NXDOMAIN (RFC 8020). */
  | { readonly kind: 'apex' | 'ns' | 'parent' | 'unknown' };

const KINDS = ['service', 'node', 'addr'] as const;

/** Returns undefined for a name outside the domain. `domain` and `datacenter` must be lowercase. */
export function parseName(rawName: string, domain: string, datacenter: string): ZoneName | undefined {
  const name = rawName.toLowerCase().replace(/\.$/, '');
  if (name === domain) return { kind: 'apex' };
  if (name === `ns.${domain}`) return { kind: 'ns' };
  if (!name.endsWith(`.${domain}`)) return undefined;
  const labels = name.slice(0, -domain.length - 1).split('.');
  const parsed = parseLabels(labels);
  return parsed.kind === 'unknown' ? parseLabels(withoutLocality(labels, datacenter)) : parsed;
}

/**
 * Removes the trailing labels that select this datacenter. A bare keyword such as `dc` is also removed, because it is
 * the parent of such names.
 */
function withoutLocality(labels: readonly string[], datacenter: string): readonly string[] {
  if (labels.at(-1) === datacenter) return labels.slice(0, -1);
  let rest = labels;
  for (const [keyword, local] of Object.entries({ dc: datacenter, ap: 'default', ns: 'default' })) {
    if (rest.at(-1) === keyword && (rest.length === 1 || rest.at(-2) === local)) rest = rest.slice(0, -2);
  }
  return rest;
}

function parseLabels(labels: readonly string[]): ZoneName {
  const kind = KINDS.find((each) => each === labels.at(-1));
  const rest = kind === undefined ? labels : labels.slice(0, -1);
  if (rest.length === 0) return { kind: 'parent' };
  if (kind === 'node' || kind === 'addr') return { kind, name: rest.join('.') };
  const isUnderscored = rest.every((label) => label.startsWith('_'));
  if (isUnderscored && rest.length === 2) {
    const [name = '', tag = ''] = rest.map((label) => label.slice(1));
    const protocol = PROTOCOLS.find((each) => each === tag);
    return { kind: 'service', name, ...(protocol ? { protocol } : { tag }) };
  }
  if (kind === 'service') return { kind, name: rest.at(-1)!, tag: rest.slice(0, -1).join('.') };
  return { kind: isUnderscored && rest.length === 1 ? 'parent' : 'unknown' };
}

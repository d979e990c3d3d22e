/**
 * Converts services to keys and values for different consumers. Several layouts can be written side by side. All except
 * `json` contain only services that are `up` and have a port.
 */
import { createHash } from 'node:crypto';
import { isUsable } from '../../model/services/catalog.ts';
import { formatEndpoint, parseWeightAttribute, toDocument } from '../../model/services/instance.ts';
import {
  DEFAULT_PREFIXES,
  formatInstanceKey,
  type InstanceLayout,
  normalizePrefix,
  serializeInstance,
} from '../../model/services/layout.ts';
import type { AgentService } from '../service/service.ts';
import type { KeyValuePair, Layout } from './layout.ts';
import { parseTemplateLayout } from './template-layout.ts';

interface LayoutKind {
  /** The default argument, which `--layout NAME:PLACE` overrides. Empty if there is no default. */
  readonly place: string;
  create(place: string): Layout;
}

/**
 * How long resolvers may cache a record. Without an explicit TTL, CoreDNS uses the lease ID as the TTL, which can
 * amount to years.
 */
const SKYDNS_TTL_SECONDS = 5;
/** DNS labels are limited to 63 characters. */
const LABEL_CHARS_MAX = 63;

const upOnly =
  (pair: (service: AgentService) => KeyValuePair | undefined) =>
  (service: AgentService): KeyValuePair | undefined =>
    isUsable(service) ? pair(service) : undefined;

function defineInstanceLayout(layout: InstanceLayout): LayoutKind {
  return {
    place: DEFAULT_PREFIXES[layout],
    create(place) {
      const prefix = normalizePrefix(place);
      const pair = (service: AgentService): KeyValuePair | undefined => {
        const value = serializeInstance(layout, service);
        return value === undefined ? undefined : { key: formatInstanceKey(prefix, service), value };
      };
      return { root: `${prefix}/`, endsWithId: true, kind: layout, toKeyValue: pair };
    },
  };
}

const LAYOUT_KINDS: Readonly<Record<string, LayoutKind>> = {
  /** The gliderlabs/registrator format. */
  address: defineInstanceLayout('address'),
  json: defineInstanceLayout('json'),
  skydns: {
    place: 'skydns.local',
    create(place) {
      const root = `/skydns/${place.toLowerCase().split('.').filter(Boolean).reverse().join('/')}/`;
      const pair = upOnly((service) => {
        const { ip: host, port, attrs } = service;
        const record = {
          host,
          port,
          ttl: SKYDNS_TTL_SECONDS,
          ...(attrs.weight === undefined ? {} : { weight: parseWeightAttribute(attrs) }),
        };
        return { key: `${root}${dnsLabel(service.name)}/${dnsLabel(service.id)}`, value: JSON.stringify(record) };
      });
      return { root, endsWithId: false, toKeyValue: pair };
    },
  },
  grpc: {
    place: 'grpc',
    create(place) {
      const prefix = place.replace(/\/+$/, '');
      const pair = upOnly((service) => {
        const Addr = formatEndpoint(service);
        const Metadata = Object.keys(service.attrs).length === 0 ? null : service.attrs;
        return { key: `${prefix}/${service.name}/${Addr}`, value: JSON.stringify({ Op: 0, Addr, Metadata }) };
      });
      return { root: `${prefix}/`, endsWithId: false, toKeyValue: pair };
    },
  },
  traefik: {
    place: 'traefik',
    create(place) {
      const root = `${place.replace(/\/+$/, '')}/http/services/`;
      const pair = upOnly((service) => {
        if (service.protocol !== 'tcp') return undefined;
        const key = `${root}${service.name}/loadBalancer/servers/${computeServerIndex(service)}/url`;
        return { key, value: `${service.attrs.scheme === 'https' ? 'https' : 'http'}://${formatEndpoint(service)}` };
      });
      return { root, endsWithId: false, attributes: ['scheme'], toKeyValue: pair };
    },
  },
  template: {
    place: '',
    create: (place) => parseTemplateLayout(place, toDocument),
  },
};

export const LAYOUT_NAMES = Object.keys(LAYOUT_KINDS);

/**
 * Parses a layout such as `json` or `json:/catalog`.
 * @throws Error if the layout is unknown or its template is invalid
 */
export function parseLayout(text: string): Layout {
  const colon = text.indexOf(':');
  const name = colon < 0 ? text : text.slice(0, colon);
  const kind = Object.hasOwn(LAYOUT_KINDS, name) ? LAYOUT_KINDS[name] : undefined;
  const place = colon < 0 ? kind?.place : text.slice(colon + 1);
  if (kind === undefined || place === undefined || (place === '' && kind.place !== '')) {
    throw new Error(
      `Expected one of ${LAYOUT_NAMES.join(', ')}, optionally followed by a prefix or other argument, such as ` +
        '"json:/catalog".',
    );
  }
  const layout = kind.create(place);
  if (name === 'json') return layout;
  return { ...layout, toKeyValue: (service) => (service.port === 0 ? undefined : layout.toKeyValue(service)) };
}

/** Returns the layouts to use when none are configured. */
export function createDefaultLayouts(): Layout[] {
  return [parseLayout('address'), { ...parseLayout('json'), isImplicit: true }];
}

/** Converts a name to a DNS label. Long names are truncated and suffixed with a hash, so that they remain distinct. */
export function dnsLabel(text: string): string {
  const label = text
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, '-')
    .replace(/^-+|-+$/g, '');
  return label.length <= LABEL_CHARS_MAX && label !== '' ? label : `${label.slice(0, 50)}-${hash(text).slice(0, 12)}`;
}

/**
 * Traefik reads servers as an indexed list, so agents would have to coordinate their indexes. It tolerates gaps, so the
 * index is derived from the ID instead.
 */
function computeServerIndex({ id }: AgentService): string {
  return String(Number.parseInt(hash(id).slice(0, 12), 16));
}

function hash(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

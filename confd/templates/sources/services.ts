/** The data source for `service` and `services`, and the `service` filters. Shared by both template languages. */

import { excerpt, GoCallError } from '../../../lib/go-template/errors.ts';
import type { CatalogEntry, CatalogSource } from './catalog.ts';

export interface InstanceView {
  readonly id: string;
  readonly name: string;
  readonly node: string;
  readonly ip: string;
  readonly port: number;
  readonly protocol: string;
  readonly endpoint: string;
  readonly weight: number;
  readonly zone: string;
  readonly tags: readonly string[];
  readonly attrs: Readonly<Record<string, string>>;
  readonly state: string;
  /** The equivalent Consul health status. */
  readonly status: string;
  readonly held: boolean;
  /** The original values, if the instance was registered in Consul's format. */
  readonly consul?:
    | { readonly id: string; readonly meta: InstanceView['attrs']; readonly warningWeight: number }
    | undefined;
  readonly entry: CatalogEntry;
  /** Set if the tags, zone, attributes and protocol are unknown. A template that reads them fails with this error. */
  readonly detailsError?: GoCallError | undefined;
}

export interface ServiceSummary {
  readonly name: string;
  readonly tags: readonly string[];
  /** Set if the tags are unknown. */
  readonly detailsError?: GoCallError | undefined;
}

export interface ServiceQuery {
  readonly name: string;
  /** An instance must have all of the tags and attributes, and be in one of the states. */
  readonly tags: readonly string[];
  readonly attrs: readonly (readonly [name: string, value: string])[];
  readonly states: readonly string[];
}

export interface ServiceSource {
  readonly catalog: CatalogSource;
  /** Sorted by ID. */
  instances(query: ServiceQuery): readonly InstanceView[];
  /** Sorted by name. */
  summaries(): readonly ServiceSummary[];
  /** Whether {@link summaries} has returned this name in the current render. */
  hasListed?(name: string): boolean;
}

export type ServiceFilter = readonly [name: string, value: string];

/** Roster's states, then Consul's. */
const STATES = ['any', 'up', 'starting', 'failing', 'draining', 'maintenance', 'passing', 'warning', 'critical'];

/** The state names that rosterctl and the console display. */
const STATE_ALIASES = new Map([
  ['healthy', 'up'],
  ['unhealthy', 'failing'],
]);

/** Splits at the first `=`. Returns undefined if there is none. */
export function splitAssignment(text: string): ServiceFilter | undefined {
  const index = text.indexOf('=');
  return index === -1 ? undefined : [text.slice(0, index), text.slice(index + 1)];
}

/** Throws on an unknown filter or state, because a typo would otherwise produce an empty list. */
export function toServiceQuery(name: string, filters: readonly ServiceFilter[], defaultState = 'up'): ServiceQuery {
  const tags: string[] = [];
  const attrs: ServiceFilter[] = [];
  const states: string[] = [];
  for (const [filter, value] of filters) {
    if (filter === 'tag') tags.push(value);
    else if (filter === 'zone') attrs.push(['zone', value]);
    else if (filter === 'state')
      states.push(
        ...value
          .split(',')
          .map((state) => STATE_ALIASES.get(state.trim()) ?? state.trim())
          .filter(Boolean),
      );
    else if (filter !== 'attr')
      throw new GoCallError(`unknown filter ${excerpt(filter)}; use tag, zone, attr or state`);
    else {
      const attribute = splitAssignment(value);
      if (attribute === undefined) throw new GoCallError('the attr filter must have the form NAME=VALUE');
      attrs.push(attribute);
    }
  }
  if (!states.every((state) => STATES.includes(state)))
    throw new GoCallError(`unknown state; use ${[...STATES, ...STATE_ALIASES.keys()].join(', ')}`);
  return { name, tags: tags.filter(Boolean), attrs, states: states.length === 0 ? [defaultState] : states };
}

/** `path` is `[TAG.]NAME`. Dots are part of the name if there is a tag filter or the name came from `services`. */
export function toTaggedQuery(
  source: ServiceSource,
  path: string,
  filters: readonly ServiceFilter[],
  defaultState?: string,
): ServiceQuery {
  const isName = filters.some(([name]) => name === 'tag') || source.hasListed?.(path);
  const dot = isName ? -1 : path.lastIndexOf('.');
  return toServiceQuery(path.slice(dot + 1), [...filters, ['tag', path.slice(0, Math.max(dot, 0))]], defaultState);
}

/** Proxies do not accept port 0, so one such instance would make the whole file invalid. */
export const hasPort = ({ port }: InstanceView): boolean => port !== 0;

export const readConsulId = ({ consul, id }: InstanceView): string => consul?.id ?? id;

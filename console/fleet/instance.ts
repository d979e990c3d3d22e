/** One instance of a service, put together from its keys, the record of its agent, and what operators have decided. */

import type { FailedCheck, FailureRecord } from '../../model/services/failure.ts';
import { scalarText } from '../../model/json.ts';
import { type Bytes, toText } from '../store/bytes.ts';
import type { Pair } from '../store/keys.ts';
import type { Decision } from '../store/overrides.ts';
import { objectOf } from './records.ts';

export type State = 'up' | 'starting' | 'failing' | 'draining' | 'maintenance';

export interface Instance {
  readonly id: string;
  /** The machine of its agent; undefined if the id does not name one either. */
  readonly host: string | undefined;
  readonly zone: string | undefined;
  readonly address: string;
  /** Further addresses by tag. */
  readonly addresses: Readonly<Record<string, string>>;
  /** Undefined: only its address is registered. */
  readonly weight: number | undefined;
  readonly tags: readonly string[];
  readonly attrs: Readonly<Record<string, string>>;
  /** The attribute `release` or `version`. */
  readonly release: string | undefined;
  readonly state: State;
  /** Since when it fails, in milliseconds since 1970. */
  readonly since: number | undefined;
  /** What its failing checks say. */
  readonly checks: readonly FailedCheck[];
  /** It fails, but stays registered because too many do. */
  readonly held: boolean;
  readonly lease: string;
  /** Its keys, one for each layout; none while it is out of use. */
  readonly keys: readonly Bytes[];
  /** How often it came or went lately, as far as this page has seen it. */
  readonly turns: number;
}

/** What is known of an instance from one key. */
export interface Part {
  readonly id: string;
  readonly pair: Pair;
  readonly kind: 'registered' | 'failure' | 'decision';
  readonly document: Document | undefined;
  readonly failure: FailureRecord | undefined;
  readonly decision: Decision | undefined;
}

interface Document {
  readonly address: string;
  readonly state: State;
  readonly weight: number | undefined;
  readonly tags: readonly string[];
  readonly attrs: Readonly<Record<string, string>>;
  readonly addresses: Readonly<Record<string, string>>;
}

const STATES: ReadonlySet<unknown> = new Set<State>(['up', 'starting', 'failing', 'draining', 'maintenance']);

/** Reads a value of the layout `json`. Undefined: the value is an address, or something else. */
export function documentOf(pair: Pair): Document | undefined {
  if (!pair.value.startsWith('{')) return undefined;
  const found = objectOf(pair) as Readonly<Record<string, unknown>> | undefined;
  if (found === undefined) return undefined;
  const { ip, port, state, weight, tags, attrs, addresses } = found;
  const host = scalarText(ip);
  return {
    address: `${host.includes(':') ? `[${host}]` : host}:${scalarText(port)}`,
    state: STATES.has(state) ? (state as State) : 'up',
    weight: typeof weight === 'number' ? weight : undefined,
    tags: Array.isArray(tags) ? tags.map(scalarText) : [],
    attrs: texts(attrs),
    addresses: texts(addresses),
  };
}

function texts(found: unknown): Record<string, string> {
  if (typeof found !== 'object' || found === null) return {};
  return Object.fromEntries(Object.entries(found).map(([name, value]) => [name, scalarText(value)]));
}

/** `parts` are all of one instance. */
export function instanceOf(id: string, parts: readonly Part[], turns: number): Instance {
  const registered = parts.filter(({ kind }) => kind === 'registered');
  const document = registered.find((part) => part.document !== undefined)?.document;
  const failure = parts.find((part) => part.failure !== undefined)?.failure;
  const decision = parts.find((part) => part.decision !== undefined)?.decision;
  const { attrs = {}, state = registered.length > 0 ? 'up' : undefined } = document ?? {};
  const plainAddress = registered.map(({ pair }) => toText(pair.value) ?? '')[0];
  const colon = id.indexOf(':');
  return {
    id,
    // The id begins with the name of the agent, so that an instance has one host whether it fails or not.
    host: colon > 0 ? id.slice(0, colon) : failure?.host || undefined,
    zone: attrs.zone ?? failure?.zone,
    address: document?.address ?? plainAddress ?? (failure?.address || id),
    addresses: document?.addresses ?? {},
    weight: document && weightOf(document),
    tags: document?.tags ?? [],
    attrs,
    release: attrs.release ?? attrs.version,
    // An instance that is held is registered as usable. An operator's decision hides what its checks say.
    state: decision ?? (failure !== undefined && (state ?? 'up') === 'up' ? 'failing' : (state ?? 'failing')),
    since: timeOf(failure?.since),
    checks: failure?.checks ?? [],
    held: failure?.held === true,
    lease: registered[0]?.pair.lease ?? '0',
    keys: registered.map(({ pair }) => pair.key),
    turns,
  };
}

/** A document has the weight 0 while the instance is out of use. What it will have again is in the attribute. */
function weightOf({ state, weight, attrs }: Document): number | undefined {
  if (state === 'up') return weight;
  const own = Number(attrs.weight ?? 1);
  return Number.isInteger(own) && own >= 0 ? own : 1;
}

export function timeOf(iso: string | undefined): number | undefined {
  const ms = Date.parse(iso ?? '');
  return Number.isNaN(ms) ? undefined : ms;
}

/** One instance of a service, put together from its keys, the record of its agent, and what operators have decided. */

import { InvalidRecord } from '../../model/invalid-record.ts';
import { isUsable, mergeRecords } from '../../model/services/catalog.ts';
import type { FailedCheck, FailureRecord } from '../../model/services/failure.ts';
import { formatEndpoint, readWeightAttribute, type ServiceState } from '../../model/services/instance.ts';
import type { InstanceRecord } from '../../model/services/layout.ts';
import type { Override } from '../../model/services/override.ts';
import type { Bytes } from '../store/bytes.ts';
import type { Pair } from '../store/keys.ts';

/** `invalid`: the instance has keys, but no output can read any of them. */
export type State = ServiceState | 'invalid';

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
  /** An override drains the instance, but no agent has applied it, so the instance still receives traffic. */
  readonly isOverridePending: boolean;
  /** Its records that agents and clients ignore. */
  readonly errors: readonly { readonly key: Bytes; readonly reason: string }[];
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

/** One key of an instance. */
export type Part = { readonly id: string; readonly pair: Pair } & (
  | { readonly kind: 'instance'; readonly record: InstanceRecord | InvalidRecord }
  | { readonly kind: 'override'; readonly record: Override | InvalidRecord }
  | { readonly kind: 'failure'; readonly record: FailureRecord }
);

export function buildInstance(id: string, parts: readonly Part[], turns: number): Instance {
  const records: InstanceRecord[] = [];
  const errors: Instance['errors'][number][] = [];
  let failure: FailureRecord | undefined;
  let override: Override = {};
  for (const { kind, record, pair } of parts) {
    if (record instanceof InvalidRecord) errors.push({ key: pair.key, reason: record.reason });
    else if (kind === 'instance') records.push(record);
    else if (kind === 'override') override = record;
    else failure = record;
  }
  const pairs = parts.flatMap(({ kind, pair }) => (kind === 'instance' ? pair : []));
  const [record] = mergeRecords(records);
  const instance = record?.instance;
  const { attrs = {}, addresses = {}, tags = [] } = instance ?? {};
  const receivesTraffic = instance !== undefined && isUsable(instance);
  let state: State;
  // A held instance is registered as usable although it is failing.
  if (receivesTraffic) state = failure === undefined ? 'up' : 'failing';
  else if (instance === undefined && pairs.length > 0) state = 'invalid';
  else state = override.state ?? instance?.state ?? 'failing';
  const colon = id.indexOf(':');
  return {
    id,
    // The id begins with the name of the agent, so that an instance has one host whether it fails or not.
    host: colon > 0 ? id.slice(0, colon) : failure?.host || undefined,
    zone: attrs.zone ?? failure?.zone,
    address: instance === undefined ? failure?.address || id : formatEndpoint(instance),
    addresses,
    // The stored weight of an unusable instance is 0, so show the one that it will have again.
    weight: record?.layout !== 'json' ? undefined : receivesTraffic ? instance.weight : readWeightAttribute(attrs),
    tags,
    attrs,
    release: attrs.release ?? attrs.version,
    state,
    isOverridePending: receivesTraffic && override.state !== undefined,
    errors,
    since: timeOf(failure?.since),
    checks: failure?.checks ?? [],
    held: failure?.held === true,
    lease: pairs[0]?.lease ?? '0',
    keys: pairs.map(({ key }) => key),
    turns,
  };
}

export function timeOf(iso: string | undefined): number | undefined {
  const ms = Date.parse(iso ?? '');
  return Number.isNaN(ms) ? undefined : ms;
}

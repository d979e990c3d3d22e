/** A reader's copy of the hold markers and of the overrides that take instances out of service. */
import { InvalidRecord } from '../invalid-record.ts';
import { type HoldMarker, MARKERS_PREFIX, parseMarker } from '../services/hold-marker.ts';
import { OVERRIDES_PREFIX, parseOverride } from '../services/override.ts';
import type { MarkerFacts } from './mark.ts';
import type { ListFacts } from './retention.ts';

export const RECORD_PREFIXES = [MARKERS_PREFIX, OVERRIDES_PREFIX] as const;
export type RecordPrefix = (typeof RECORD_PREFIXES)[number];

/** How many deleted markers are remembered, for instances whose own events arrive later. */
const DELETED_MARKERS_MAX = 1_000;

/** Wildcard service name that matches all services. */
export const ALL_SERVICES = '';

/** The keys under one of the prefixes, for one service or for all services. */
export interface RecordRange {
  readonly prefix: RecordPrefix;
  readonly name: string;
}

export const formatRange = ({ prefix, name }: RecordRange): string =>
  name === ALL_SERVICES ? prefix : `${prefix}${name}/`;

type Access = 'listed' | 'denied' | 'suspended';

export class HoldRecords {
  /** Values by service and ID. Markers are parsed on demand, because most are read once. */
  readonly #values: Readonly<Record<RecordPrefix, Map<string, Map<string, string>>>> = {
    [MARKERS_PREFIX]: new Map(),
    [OVERRIDES_PREFIX]: new Map(),
  };
  readonly #access = new Map<string, Access>();
  /** By `<name>/<id>`, oldest first. */
  readonly #deletedMarkers = new Map<string, string>();
  /** Keyed by service. Outlives the key, so that an old `forget` has no effect if a restore brings it back. */
  readonly #forgottenAt = new Map<string, string>();

  /** `value` is undefined for a deleted key. Returns the service and ID that the key refers to. */
  set(prefix: RecordPrefix, key: string, value: string | undefined): readonly [name: string, id: string] {
    const [name = '', ...rest] = key.slice(prefix.length).split('/');
    const id = rest.join('/');
    const services = this.#values[prefix];
    const values = services.get(name) ?? new Map<string, string>();
    if (prefix === MARKERS_PREFIX) this.#trackMarkerChange(name, id, values.get(id), value);
    if (value === undefined) values.delete(id);
    else values.set(id, value);
    if (values.size === 0) services.delete(name);
    else services.set(name, values);
    return [name, id];
  }

  replace(range: RecordRange, pairs: Iterable<readonly [key: string, value: string]>): void {
    if (range.name === ALL_SERVICES) this.#values[range.prefix].clear();
    else this.#values[range.prefix].delete(range.name);
    for (const [key, value] of pairs) this.set(range.prefix, key, value);
    this.#access.set(formatRange(range), 'listed');
  }

  deny(range: RecordRange): void {
    this.#access.set(formatRange(range), 'denied');
  }

  /** Like {@link deny}, for a range that has never been readable. Lasts until the range is listed. */
  suspend(range: RecordRange): void {
    this.#access.set(formatRange(range), 'suspended');
  }

  /** Records that read permission has been restored. */
  confirm(range: RecordRange): void {
    if (this.#access.get(formatRange(range)) === 'denied') this.#access.set(formatRange(range), 'listed');
  }

  /** Whether the store has responded for both prefixes. */
  hasResponse(name: string): boolean {
    return RECORD_PREFIXES.every((prefix) => this.#findAccess(prefix, name) !== undefined);
  }

  getMarkerFacts(name: string, id: string): MarkerFacts {
    const values = this.#values[MARKERS_PREFIX].get(name);
    const isKnown = this.#findAccess(MARKERS_PREFIX, name) === 'listed';
    const marker = toMarker(values?.get(id));
    const deleted = marker === undefined ? toMarker(this.#deletedMarkers.get(`${name}/${id}`)) : undefined;
    return { marker, deletedMarker: deleted, isKnown, forgottenAt: this.#forgottenAt.get(name) ?? '' };
  }

  getListFacts(name: string): ListFacts {
    const access = RECORD_PREFIXES.map((prefix) => this.#findAccess(prefix, name));
    const isSuspended = access.includes('suspended');
    return {
      canReadRecords: !isSuspended && !access.includes('denied'),
      isSuspended,
      isDrained: (id) => isDraining(this.#values[OVERRIDES_PREFIX].get(name)?.get(id)),
    };
  }

  #trackMarkerChange(name: string, id: string, previous: string | undefined, next: string | undefined): void {
    if (id === '' && next !== undefined && next > (this.#forgottenAt.get(name) ?? ''))
      this.#forgottenAt.set(name, next);
    this.#deletedMarkers.delete(`${name}/${id}`);
    if (previous === undefined || next !== undefined) return;
    this.#deletedMarkers.set(`${name}/${id}`, previous);
    const [oldest = ''] = this.#deletedMarkers.keys();
    if (this.#deletedMarkers.size > DELETED_MARKERS_MAX) this.#deletedMarkers.delete(oldest);
  }

  #findAccess(prefix: RecordPrefix, name: string): Access | undefined {
    return this.#access.get(prefix) ?? this.#access.get(formatRange({ prefix, name }));
  }
}

function toMarker(text: string | undefined): HoldMarker | undefined {
  const marker = text === undefined ? undefined : parseMarker(text);
  return marker instanceof InvalidRecord ? undefined : marker;
}

function isDraining(text: string | undefined): boolean {
  const override = text === undefined ? undefined : parseOverride(text);
  return !(override instanceof InvalidRecord) && override?.state !== undefined;
}

/** Serializes a reader's catalog as JSON, so that the reader can resume after a restart. */
import { InvalidRecord, invalidField } from '../invalid-record.ts';
import { isIntegerUpTo, isObject, isOneOf, isString, isStringList } from '../json.ts';
import { isWriter } from '../services/hold-marker.ts';
import { type Instance, parseInstanceDocument } from '../services/instance.ts';
import { type CatalogState, type InstanceKey, parseRegistration } from './catalog-state.ts';
import type { InstanceList } from './instance-list.ts';
import { type HoldState, REGISTERED } from './instance-state.ts';
import type { Mark } from './mark.ts';
import type { CatalogInstance, StoredRegistration, StoredValue, TrackedInstance } from './tracked-instance.ts';

const FORMAT_VERSION = 1;
export const CHUNK_CHARS = 128 * 1024;

type SavedRecord = StoredValue & { readonly prefix: string };

/** Serialized names of the missing states. */
const PHASES = {
  undecided: 'new',
  removed: 'removed',
  recentReserve: 'removed',
  agedReserve: 'reserved',
  held: 'held',
} as const;

interface SavedAbsence {
  readonly sinceMs: number;
  readonly phase: (typeof PHASES)[keyof typeof PHASES];
  readonly isListed: boolean;
  readonly isReserve?: boolean;
}

interface SavedInstance {
  readonly id: string;
  readonly records: readonly SavedRecord[];
  readonly mark?: Mark | undefined;
  readonly absence?: SavedAbsence | undefined;
  readonly isUnproven?: true | undefined;
}

interface SavedList {
  readonly name: string;
  readonly instances: readonly SavedInstance[];
  readonly before: readonly Instance[];
}

export interface SavedCatalog {
  readonly format: typeof FORMAT_VERSION;
  readonly revision: number;
  /** When the store last confirmed the catalog, in Unix milliseconds. */
  readonly confirmedMs: number;
  readonly lists: readonly SavedList[];
  /** For each denied directory, the revision up to which the lists contain its records. */
  readonly deniedDirectories?: Readonly<Record<string, number>>;
  /** What a renderer knows about nodes, as saved by `KnownNodes`. */
  readonly nodes?: unknown;
}

/** A catalog whose lists are converted as they are read, and may therefore be newer than its other fields. */
export interface StreamedCatalog extends Omit<SavedCatalog, 'lists' | 'revision'> {
  readonly lists: readonly InstanceList[];
  /** Must be read after the lists. A revision that is older than a record could hide a restore. */
  readRevision(this: void): number;
}

export function streamCatalog(state: CatalogState, readRevision: () => number, confirmedMs: number): StreamedCatalog {
  return { format: FORMAT_VERSION, readRevision, confirmedMs, lists: state.getLists() };
}

export function collectCatalog({ lists, readRevision, ...header }: StreamedCatalog): SavedCatalog {
  return { ...header, lists: lists.map(toSavedList), revision: readRevision() };
}

function toSavedList({ name, instances, baseline }: InstanceList): SavedList {
  const kept = [...instances.values()].filter(({ isMissing, isMarked }) => !isMissing || isMarked);
  return { name, instances: kept.map(toSavedInstance), before: Array.from(baseline.values(), omitRevisions) };
}

function omitRevisions({
  created: _created,
  modified: _modified,
  ...instance
}: Instance & Partial<CatalogInstance>): Instance {
  return instance;
}

function toSavedInstance(tracked: TrackedInstance): SavedInstance {
  const { instance, record, lastRecords, mark, isOnProbation } = tracked;
  const records = [toSavedRecord(record)];
  for (const other of lastRecords) if (other.prefix !== record.prefix) records.push(toSavedRecord(other));
  const absence = toSavedAbsence(tracked);
  return { id: instance.id, records, mark: mark && { ...mark }, absence, isUnproven: isOnProbation || undefined };
}

function toSavedAbsence({ state, isHidden, isReserve }: TrackedInstance): SavedAbsence | undefined {
  if (state.kind === 'registered') return undefined;
  return { sinceMs: state.sinceMs, phase: PHASES[state.kind], isListed: !isHidden, ...(isReserve && { isReserve }) };
}

function restoreState(absence: SavedAbsence | undefined, nowMs: number): HoldState {
  if (absence === undefined) return REGISTERED;
  const { phase, isListed, isReserve } = absence;
  // The clock may have been set back.
  const sinceMs = Math.min(absence.sinceMs, nowMs);
  if (phase === 'new') return { kind: 'undecided', sinceMs };
  if (phase === 'removed' && !isReserve) return { kind: 'removed', sinceMs };
  const kind = ({ removed: 'recentReserve', reserved: 'agedReserve', held: 'held' } as const)[phase];
  return { kind, sinceMs, isHidden: !isListed, isProbed: false };
}

function toSavedRecord({ prefix, value, lease, created, modified }: StoredRegistration): SavedRecord {
  return { prefix, value, lease, created, modified };
}

/**
 * Yields the JSON in chunks of whole services, because serializing a large catalog in one go would stall the reader.
 */
export function* serializeSavedCatalog({ lists, readRevision, ...header }: StreamedCatalog): Iterable<string> {
  let chunk = `${JSON.stringify(header).slice(0, -1)},"lists":[`;
  let separator = '';
  for (const list of lists) {
    chunk += `${separator}${serializeList(list)}`;
    separator = ',';
    if (chunk.length < CHUNK_CHARS) continue;
    yield chunk;
    chunk = '';
  }
  yield `${chunk}],"revision":${readRevision()}}\n`;
}

const serializedLists = new WeakMap<InstanceList, { readonly version: number; readonly text: string }>();

function serializeList(list: InstanceList): string {
  let serialized = serializedLists.get(list);
  if (serialized?.version !== list.version) {
    serialized = { version: list.version, text: JSON.stringify(toSavedList(list)) };
    serializedLists.set(list, serialized);
  }
  return serialized.text;
}

export function parseSavedCatalog(json: unknown): SavedCatalog | InvalidRecord {
  if (!isObject(json) || json.format !== FORMAT_VERSION) return invalidField('format', String(FORMAT_VERSION));
  const isValid =
    isCount(json.revision) &&
    isCount(json.confirmedMs) &&
    isListOf(json.lists, isSavedList) &&
    isOptional(json.deniedDirectories, (revisions) => Object.values(revisions).every(isCount));
  return isValid ? (json as unknown as SavedCatalog) : new InvalidRecord('the content is damaged');
}

/** Restores the instances whose keys the reader still reads. */
export function restoreCatalog(
  state: CatalogState,
  { lists, confirmedMs }: SavedCatalog,
  isRead: (key: InstanceKey) => boolean,
  nowMs: number,
): void {
  state.horizon.resumeFrom(confirmedMs);
  for (const { name, instances, before } of lists) {
    let restored: InstanceList | undefined;
    for (const { id, records, mark, absence, isUnproven } of instances) {
      const registrations = records
        .filter(({ prefix }) => isRead({ prefix, name, id }))
        .map((stored) => parseRegistration({ prefix: stored.prefix, name, id }, stored))
        .filter((registration): registration is StoredRegistration => !(registration instanceof InvalidRecord));
      const [first] = registrations;
      if (first === undefined) continue;
      const [list, tracked] = state.track(first);
      restored = list;
      if (absence === undefined) for (const registration of registrations) state.put(registration, nowMs, isUnproven);
      tracked.restore(registrations, mark && { ...mark }, restoreState(absence, nowMs));
    }
    for (const saved of before) {
      const instance = parseInstanceDocument({ name, id: saved.id }, JSON.stringify(saved));
      if (!(instance instanceof InvalidRecord)) restored?.baseline.set(saved.id, instance);
    }
  }
}

type Fields = Readonly<Record<string, unknown>>;

const isCount = (value: unknown): boolean => isIntegerUpTo(value, Number.MAX_SAFE_INTEGER);
const isListOf = (value: unknown, isItem: (item: Fields) => boolean): boolean =>
  Array.isArray(value) && value.every((item) => isObject(item) && isItem(item));
const isOptional = (value: unknown, isValid: (fields: Fields) => boolean): boolean =>
  value === undefined || (isObject(value) && isValid(value));

const isSavedList = ({ name, instances, before }: Fields): boolean =>
  isString(name) && isListOf(instances, isSavedInstance) && isListOf(before, ({ id }) => isString(id));

const isSavedInstance = ({ id, records, mark, absence }: Fields): boolean =>
  isString(id) && isListOf(records, isStoredValue) && isOptional(mark, isMark) && isOptional(absence, isAbsence);

const isStoredValue = ({ prefix, value, lease, created, modified }: Fields): boolean =>
  [prefix, value, lease].every(isString) && [created, modified].every(isCount);

const isMark = ({ leases, fixedMs = 0, writer, writtenMs, state, forgottenAt }: Fields): boolean =>
  isStringList(leases) &&
  [fixedMs, writtenMs].every(isCount) &&
  isWriter(writer) &&
  isOneOf(state, ['present', 'lost', 'retracted']) &&
  isString(forgottenAt);

const isAbsence = ({ sinceMs, phase, isListed }: Fields): boolean =>
  typeof sinceMs === 'number' && isOneOf(phase, Object.values(PHASES)) && typeof isListed === 'boolean';

/** Reads the keys that describe services and nodes at a single revision. */
import { isDenial } from '../../../client/kv/denial.ts';
import { decodeText, prefixRange } from '../../../client/kv/key.ts';
import { type RangePage, readPages } from '../../../client/kv/pages.ts';
import { listSmallRanges, SMALL_RANGES_MAX } from '../../../client/kv/small-ranges.ts';
import { byteStringToUtf8, utf8ToByteString } from '../../../core/util/bytes.ts';
import type { KeyValue } from '../../../core/wire/messages.ts';
import { buildFleet, type Fleet } from '../../../model/fleet/fleet.ts';
import { NODES_PREFIX } from '../../../model/fleet/node-record.ts';
import { DEFAULT_ROOTS, type FleetRecord, parseFleetKey } from '../../../model/fleet/records.ts';
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { PUBLISHED_PREFIX } from '../../../model/renderer-report.ts';
import { FAILURES_PREFIX } from '../../../model/services/failure.ts';
import { MARKERS_PREFIX } from '../../../model/services/hold-marker.ts';
import { normalizePrefix } from '../../../model/services/layout.ts';
import { NODE_DRAINS_PREFIX } from '../../../model/services/node-drain.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { listReadablePrefixes, warnPartialResult } from '../../queries/own-permissions.ts';
import { warnInvalidRecord } from '../../queries/read-records.ts';
import { createNotFoundError, formatNameList, quote } from './format.ts';

export interface PrefixFlags {
  /** Layout prefixes to use instead of the defaults. */
  readonly prefix?: readonly string[] | undefined;
}

const SOURCES = {
  failures: { prefix: FAILURES_PREFIX, isPerService: true },
  overrides: { prefix: OVERRIDES_PREFIX, isPerService: true },
  markers: { prefix: MARKERS_PREFIX, isPerService: true },
  nodes: { prefix: NODES_PREFIX, isPerService: false },
  files: { prefix: PUBLISHED_PREFIX, isPerService: false },
} as const;
type Source = keyof typeof SOURCES | 'instances';

export interface FleetReadScope extends PrefixFlags {
  /** Undefined for all services. */
  readonly services?: readonly string[] | undefined;
  /**
   * If set, requires permission to read all services. Otherwise, when `services` is omitted, the result contains only
   * the services that the user can read.
   */
  readonly needsAllServices?: boolean;
  /** Sources for which a missing permission is an error. For `instances`, one readable layout is enough. */
  readonly required: readonly Source[];
  /** Sources for which a missing permission is only a warning. */
  readonly optional?: readonly Source[];
  /** Omits those warnings, for a command that does not show what it has read. */
  readonly isQuiet?: boolean;
}

export type StoredFleetRecord = FleetRecord & { readonly pair: KeyValue; readonly created: number };

export interface FleetView extends Fleet {
  readonly records: readonly StoredFleetRecord[];
  /** The prefixes that were read successfully. */
  readonly prefixes: ReadonlySet<string>;
}

interface ReadResult extends Pick<FleetView, 'records' | 'prefixes'> {
  /** Prefixes that could not be read at all. */
  readonly deniedPrefixes: readonly string[];
  /** Prefixes that could be read only in part. */
  readonly partiallyReadPrefixes: readonly string[];
  readonly revision: number;
}

/** Whether `prefix` was read in full, so that a key missing from the view is known not to exist. */
export function wasRead({ prefixes }: Pick<FleetView, 'prefixes'>, prefix: string): boolean {
  // There may be several prefixes for each of thousands of services.
  for (let end = prefix.length; end >= 0; end--) if (prefixes.has(prefix.slice(0, end))) return true;
  return false;
}

export const resolveLayoutRoots = ({ prefix }: PrefixFlags): readonly string[] =>
  prefix === undefined ? DEFAULT_ROOTS : [...new Set(prefix.map((each) => `${normalizePrefix(each)}/`))];

function listSourcePrefixes(source: Source, scope: FleetReadScope): readonly string[] {
  if (source !== 'instances' && !SOURCES[source].isPerService) return [SOURCES[source].prefix];
  const roots = source === 'instances' ? resolveLayoutRoots(scope) : [SOURCES[source].prefix];
  return roots.flatMap((root) => scope.services?.map((name) => `${root}${name}/`) ?? root);
}

/** Node records are never read partially, because they determine which renderers exist. */
function allowsPartialRead(source: Source, { services, needsAllServices }: FleetReadScope): boolean {
  return source === 'files' || (source !== 'nodes' && services === undefined && !needsAllServices);
}

export function parseStoredRecord(pair: KeyValue, roots: readonly string[]): StoredFleetRecord | undefined {
  const record = parseFleetKey(
    { key: byteStringToUtf8(pair.key), value: decodeText(pair.value), lease: String(pair.lease) },
    roots,
  );
  return record && Object.assign(record, { pair, created: pair.create_revision });
}

/**
 * Node records mention every service, so drop services whose instances were not read. Renderers use the default
 * layouts, so a service that a renderer finds empty may still have instances under other prefixes.
 */
export function buildView(
  { records, prefixes }: Pick<FleetView, 'records' | 'prefixes'>,
  scope: FleetReadScope,
): FleetView {
  const { services, nodes } = buildFleet(records);
  const roots = resolveLayoutRoots(scope);
  const isDefault = roots.some((root) => DEFAULT_ROOTS.includes(root));
  const selected = scope.services && new Set(scope.services);
  const hasAll = roots.some((root) => wasRead({ prefixes }, root));
  const isInScope = ({ name, total }: ServiceStatus): boolean =>
    (selected?.has(name) ?? true) &&
    (hasAll || roots.some((root) => wasRead({ prefixes }, `${root}${name}/`))) &&
    (isDefault || total > 0);
  return { records, prefixes, nodes, services: services.filter(isInScope) };
}

export async function readFleet(context: Context, scope: FleetReadScope): Promise<FleetView> {
  const result = await readSources(context, scope);
  if (!scope.isQuiet) warnIfIncomplete(context, result);
  return buildView(result, scope);
}

/**
 * Node records also list the services that each renderer uses, so only commands that show files warn about unreadable
 * file records.
 */
function warnIfIncomplete(context: Context, { deniedPrefixes, partiallyReadPrefixes: narrowed }: ReadResult): void {
  const isRelevant = (prefix: string): boolean => prefix !== PUBLISHED_PREFIX;
  if (deniedPrefixes.some(isRelevant)) warnPermissionDenied(context, deniedPrefixes.filter(isRelevant));
  if (narrowed.some(isRelevant)) warnPartialResult(context, 'services');
}

export function warnIfFilesUnreadable(context: Context, view: FleetView): void {
  if (!wasRead(view, PUBLISHED_PREFIX)) warnPermissionDenied(context, [PUBLISHED_PREFIX]);
}

export function warnPermissionDenied(context: Context, prefixes: readonly string[]): void {
  context.warnOnce(`Warning: the result may be incomplete without read permission on ${formatNameList(prefixes)}`);
}

/** Like {@link readFleet}, but leaves it to the caller to report what could not be read. */
export async function readSources(context: Context, scope: FleetReadScope): Promise<ReadResult> {
  const roots = resolveLayoutRoots(scope);
  const records: StoredFleetRecord[] = [];
  const prefixes = new Set<string>();
  const denied = new Set<string>();
  const narrowed: string[] = [];
  let revision = 0;
  const read = async (prefix: string, listed?: Omit<RangePage, 'remaining'>): Promise<boolean> => {
    try {
      const pages = listed ? [listed] : readPages(context.client, prefixRange(prefix), { ...context.call, revision });
      for await (const page of pages) {
        ({ revision } = page);
        for (const pair of page.kvs) {
          const record = parseStoredRecord(pair, roots);
          if (record ? isUnreadable(record) : pair.key.startsWith(FAILURES_PREFIX))
            warnInvalidRecord(context, pair.key);
          if (record !== undefined) records.push(record);
        }
      }
      prefixes.add(prefix);
      return true;
    } catch (error) {
      if (!isDenial(error)) throw error;
      return false;
    }
  };
  const readParts = async (prefix: string): Promise<boolean> => {
    let hasRead = false;
    for (const part of await listReadablePrefixes(context, utf8ToByteString(prefix)))
      if (await read(byteStringToUtf8(part))) hasRead = true;
    return hasRead;
  };
  for (const source of [...scope.required, ...(scope.optional ?? [])]) {
    const sourcePrefixes = listSourcePrefixes(source, scope);
    for (let first = 0; first < sourcePrefixes.length; first += SMALL_RANGES_MAX) {
      const batch = sourcePrefixes.slice(first, first + SMALL_RANGES_MAX);
      const lists = await listSmallRanges(context.client, batch.map(prefixRange), revision, context.call);
      for (const [at, prefix] of batch.entries()) {
        if (await read(prefix, lists[at])) continue;
        if (allowsPartialRead(source, scope) && (await readParts(prefix))) narrowed.push(prefix);
        else denied.add(prefix);
      }
    }
    if (scope.required.includes(source) && sourcePrefixes.every((prefix) => denied.has(prefix))) {
      throw new CommandError(`permission denied: the user needs read permission on ${formatNameList(sourcePrefixes)}`);
    }
    // A user with permissions for single services cannot read these, but still sees the state that agents publish.
    if (source === 'overrides' && !wasRead({ prefixes }, NODE_DRAINS_PREFIX)) await read(NODE_DRAINS_PREFIX);
  }
  return { records, prefixes, deniedPrefixes: [...denied], partiallyReadPrefixes: narrowed, revision };
}

/** Excludes invalid instance records, which are reported in the instance's status instead. */
function isUnreadable(part: FleetRecord): boolean {
  return part.kind === 'file'
    ? part.record === undefined
    : part.kind === 'process' && part.record instanceof InvalidRecord;
}

/** Rejects with a suggestion if the view has no such service. */
export async function findService(
  context: Context,
  view: FleetView,
  name: string,
  flags: PrefixFlags,
): Promise<ServiceStatus> {
  const service = view.services.find((each) => each.name === name);
  if (service !== undefined) return service;
  const { records } = await readSources(context, { prefix: flags.prefix, required: [], optional: ['instances'] });
  const names = new Set(records.flatMap((record) => ('name' in record ? record.name : [])));
  throw createNotFoundError(`service ${quote(name)} not found`, name, [...names], 'service list');
}

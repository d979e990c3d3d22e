/** Reads the keys that describe services and nodes, all at one revision. */
import { prefixRange } from '../../client/key.ts';
import { readPages } from '../../client/pages.ts';
import { hasCode } from '../../client/presence/lease-writer.ts';
import { textOf } from '../../client/text/entry.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import { buildFleet, type Fleet } from '../../model/fleet/fleet.ts';
import { NODES_PREFIX } from '../../model/fleet/node-record.ts';
import { DEFAULT_ROOTS, type FleetRecord, readFleetKey } from '../../model/fleet/records.ts';
import type { ServiceStatus } from '../../model/fleet/service-status.ts';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { PUBLISHED_PREFIX } from '../../model/renderer-report.ts';
import { FAILURES_PREFIX } from '../../model/services/failure.ts';
import { MARKERS_PREFIX } from '../../model/services/hold-marker.ts';
import { normalizePrefix } from '../../model/services/layout.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { CommandError, type Context } from '../context.ts';
import { warnOfInvalidRecord } from '../keys/read-records.ts';
import { listNames, notFound, quote } from './wording.ts';

export interface PrefixFlags {
  /** The prefixes of the layouts, if they are not the default ones. */
  readonly prefix?: readonly string[] | undefined;
}

const SOURCES = {
  failures: { prefix: FAILURES_PREFIX, isPerService: true },
  overrides: { prefix: OVERRIDES_PREFIX, isPerService: true },
  markers: { prefix: MARKERS_PREFIX, isPerService: true },
  nodes: { prefix: NODES_PREFIX, isPerService: false },
  files: { prefix: PUBLISHED_PREFIX, isPerService: false },
} as const;
export type Source = keyof typeof SOURCES | 'instances';

export interface Scope extends PrefixFlags {
  /** Undefined for all services. */
  readonly services?: readonly string[] | undefined;
  /** A missing permission for these is an error. One readable layout is enough for `instances`. */
  readonly required: readonly Source[];
  /** A missing permission for these causes a warning. */
  readonly optional?: readonly Source[];
}

export type StoredRecord = FleetRecord & { readonly pair: KeyValue };

export interface View extends Fleet {
  readonly records: readonly StoredRecord[];
}

export interface Snapshot extends View {
  /** The prefixes that could be read. */
  readonly prefixes: readonly string[];
}

export const rootsOf = ({ prefix }: PrefixFlags): readonly string[] =>
  prefix === undefined ? DEFAULT_ROOTS : [...new Set(prefix.map((each) => `${normalizePrefix(each)}/`))];

function prefixesOf(source: Source, scope: Scope): readonly string[] {
  if (source !== 'instances' && !SOURCES[source].isPerService) return [SOURCES[source].prefix];
  const roots = source === 'instances' ? rootsOf(scope) : [SOURCES[source].prefix];
  return roots.flatMap((root) => scope.services?.map((name) => `${root}${name}/`) ?? root);
}

export function readPair(pair: KeyValue, roots: readonly string[]): StoredRecord | undefined {
  const record = readFleetKey(
    { key: byteStringToUtf8(pair.key), value: textOf(pair.value), lease: String(pair.lease) },
    roots,
  );
  return record && Object.assign(record, { pair });
}

/**
 * Node records name every service, so those outside the scope are dropped: their instances were not read. Renderers use
 * the default layouts, so a service that they miss says nothing about other prefixes.
 */
export function buildView(records: readonly StoredRecord[], scope: Scope): View {
  const { services, nodes } = buildFleet(records);
  const isDefault = rootsOf(scope).some((root) => DEFAULT_ROOTS.includes(root));
  const isInScope = ({ name, total }: ServiceStatus): boolean =>
    (scope.services?.includes(name) ?? true) && (isDefault || total > 0);
  return { records, nodes, services: services.filter(isInScope) };
}

export async function readFleet(context: Context, scope: Scope): Promise<Snapshot> {
  const { records, prefixes, denied } = await readSources(context, scope);
  if (denied.length > 0) {
    context.warnOnce(`Warning: the result may be incomplete without read permission on ${listNames(denied)}`);
  }
  return { ...buildView(records, scope), prefixes };
}

/** Like {@link readFleet}, but leaves it to the caller to report the prefixes that were `denied`. */
export async function readSources(context: Context, scope: Scope) {
  const roots = rootsOf(scope);
  const records: StoredRecord[] = [];
  const prefixes: string[] = [];
  const denied: string[] = [];
  let revision = 0;
  const read = async (prefix: string): Promise<void> => {
    try {
      for await (const page of readPages(context.client, prefixRange(prefix), { ...context.call, revision })) {
        ({ revision } = page);
        for (const pair of page.kvs) {
          const record = readPair(pair, roots);
          if (record === undefined) continue;
          if (isUnreadable(record)) warnOfInvalidRecord(context, pair.key);
          records.push(record);
        }
      }
      prefixes.push(prefix);
    } catch (error) {
      if (!hasCode(error, 'PermissionDenied')) throw error;
      denied.push(prefix);
    }
  };
  for (const source of [...scope.required, ...(scope.optional ?? [])]) {
    const wanted = prefixesOf(source, scope);
    for (const prefix of wanted) await read(prefix);
    if (scope.required.includes(source) && wanted.every((prefix) => denied.includes(prefix))) {
      throw new CommandError(`permission denied: the user needs read permission on ${listNames(wanted)}`);
    }
  }
  return { records, prefixes, denied };
}

/** Invalid records of instances appear in their status instead. */
function isUnreadable(part: FleetRecord): boolean {
  return part.kind === 'file'
    ? part.record === undefined
    : part.kind === 'process' && part.record instanceof InvalidRecord;
}

/** Rejects with a suggestion if the view has no such service. */
export async function findService(
  context: Context,
  view: View,
  name: string,
  flags: PrefixFlags,
): Promise<ServiceStatus> {
  const service = view.services.find((each) => each.name === name);
  if (service !== undefined) return service;
  const { records } = await readSources(context, { prefix: flags.prefix, required: [], optional: ['instances'] });
  const names = new Set(records.flatMap((record) => ('name' in record ? record.name : [])));
  throw notFound(`service ${quote(name)} not found`, name, [...names], 'service list');
}

/** Reads and reports the instances of a configuration that have lost the store. */
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import type { NodeRecord } from '../../../model/fleet/node-record.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import type { Row } from '../../../model/rollout-status/rows.ts';
import {
  findReadingServices,
  isHeld,
  listUnreported,
  type Readership,
} from '../../../model/rollout-status/unreported.ts';
import { parseReads, READS_PREFIX } from '../../../model/services/reads.ts';
import { listEntries, readIfPermitted } from '../../../model/store.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { ReadableStore } from '../../queries/readable-store.ts';
import { listNames } from '../rollouts/format.ts';
import { formatNameList, formatQuantity } from '../services/format.ts';
import { buildView, readSources, warnPermissionDenied } from '../services/read-fleet.ts';

export interface UnreportedView {
  readonly rows: readonly Row[];
  /** The prefixes that the user cannot read. If there are any, the result may be incomplete. */
  readonly denied: readonly string[];
  /** Repeats the search for a part of the readership, without reading again. */
  narrow(part: Readership): Row[];
}

/** The services that read `linked` are checked. It may include prefixes whose reports were not read. */
export async function readUnreported(
  context: Context,
  readership: Readership,
  linked = readership.prefixes,
): Promise<UnreportedView> {
  const { processes, declared, deniedPrefixes } = await readLinks(context);
  const services = [...findReadingServices({ ...readership, prefixes: linked }, processes, declared)];
  const optional = services.length === 0 ? [] : (['instances', 'markers', 'nodes'] as const);
  const scope = { services, required: [], optional };
  const sources = await readSources(context, scope);
  const denied = [...new Set([...deniedPrefixes, ...sources.deniedPrefixes])];
  if (denied.length > 0) warnPermissionDenied(context, denied);
  const fleet = buildView(sources, scope);
  const narrow = (part: Readership): Row[] => {
    const names = findReadingServices(part, processes, declared);
    return listUnreported(part, {
      nodes: fleet.nodes,
      services: fleet.services.filter(({ name }) => names.has(name)),
    });
  };
  return { rows: listUnreported(readership, fleet), denied, narrow };
}

interface Links {
  readonly processes: readonly NodeRecord[];
  readonly declared: readonly (readonly [service: string, keys: readonly string[]])[];
  readonly deniedPrefixes: readonly string[];
}

/** Reads the records that link services to configurations. */
async function readLinks(context: Context): Promise<Links> {
  const { records, deniedPrefixes } = await readSources(context, { required: [], optional: ['nodes'] });
  const store = new ReadableStore(context);
  const entries = (await readIfPermitted(store, listEntries(store, READS_PREFIX))) ?? [];
  return {
    processes: records.flatMap((part) =>
      part.kind !== 'process' || part.record instanceof InvalidRecord ? [] : part.record,
    ),
    declared: entries.flatMap(({ key, value }) => {
      const record = parseReads(byteStringToUtf8(key), byteStringToUtf8(value));
      return record === undefined ? [] : [[record.service, record.keys] as const];
    }),
    deniedPrefixes,
  };
}

const FORGET_HINT = '  If they are gone, an operator can run rosterctl service forget NAME ID.';

export function warnHeld(context: Context, rows: readonly Row[]): void {
  const held = listNames(rows.filter(isHeld));
  if (held.length === 0) return;
  const names = sanitizeForTerminal(formatNameList(held));
  context.warnOnce(
    `Warning: these instances are unreachable, but may be held and get traffic:\n  ${names}\n${FORGET_HINT}`,
  );
}

export function warnLost(context: Context, lost: readonly Row[]): void {
  if (lost.length === 0) return;
  const names = sanitizeForTerminal(formatNameList(listNames(lost)));
  context.warn(`Warning: these instances are not reporting, and may run the previous values:\n  ${names}`);
}

/** This is not a warning, because such an instance may report under another name. */
export function printSilent(context: Context, rows: readonly Row[], all: boolean): void {
  const names = listNames(rows.filter(({ cause }) => cause === 'silent'));
  if (names.length === 0) return;
  context.print(`Found no report for ${formatQuantity(names.length, 'registered instance')}.`);
  for (const name of all ? names : []) context.print(`  ${sanitizeForTerminal(name)}`);
}

/** Reads and reports the instances of a configuration that have lost the store. */
import { byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import {
  findReadingServices,
  findUnreachable,
  type Readership,
  type UnreachableInstances,
} from '../../../model/rollouts/unreachable.ts';
import { parseReads, READS_PREFIX } from '../../../model/services/reads.ts';
import { listEntries, readIfPermitted } from '../../../model/store.ts';
import type { Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { ReadableStore } from '../../queries/readable-store.ts';
import { formatNameList } from '../services/format.ts';
import { readFleet, readSources, warnPermissionDenied } from '../services/read-fleet.ts';

/** The services that read `linked` are checked. It may include prefixes whose reports were not read. */
export async function readUnreachable(
  context: Context,
  readership: Readership,
  linked = readership.prefixes,
): Promise<UnreachableInstances> {
  const services = [...(await readServiceNames(context, { ...readership, prefixes: linked }))];
  if (services.length === 0) return { held: [], expired: [], silent: [], unconfirmed: [], missing: [] };
  const fleet = await readFleet(context, { services, required: [], optional: ['instances', 'markers', 'nodes'] });
  return findUnreachable(readership, fleet);
}

async function readServiceNames(context: Context, readership: Readership): Promise<Set<string>> {
  const { records, deniedPrefixes } = await readSources(context, { required: [], optional: ['nodes'] });
  if (deniedPrefixes.length > 0) warnPermissionDenied(context, deniedPrefixes);
  const store = new ReadableStore(context);
  const declared = (await readIfPermitted(store, listEntries(store, READS_PREFIX))) ?? [];
  return findReadingServices(
    readership,
    records.flatMap((part) => (part.kind !== 'process' || part.record instanceof InvalidRecord ? [] : part.record)),
    declared.flatMap(({ key, value }) => {
      const record = parseReads(byteStringToUtf8(key), byteStringToUtf8(value));
      return record === undefined ? [] : [[record.service, record.keys] as const];
    }),
  );
}

const FORGET_HINT = '  If they are gone, an operator can run rosterctl service forget NAME ID.';

export function warnHeld(context: Context, held: readonly string[]): void {
  if (held.length === 0) return;
  const names = sanitizeForTerminal(formatNameList(held));
  context.warnOnce(
    `Warning: these instances are unreachable, but may be held and get traffic:\n  ${names}\n${FORGET_HINT}`,
  );
}

export function warnLost(context: Context, lost: readonly string[]): void {
  if (lost.length === 0) return;
  const names = sanitizeForTerminal(formatNameList(lost));
  context.warn(`Warning: these instances are not reporting, and may run the previous values:\n  ${names}`);
}

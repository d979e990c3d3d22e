/** Tells people in the store which keys a program reads. Nothing else depends on it. */
import { hostname } from 'node:os';
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { READS_MAX, READS_PREFIX, type ReadsRecord, readKeyFault } from '../../model/services/reads.ts';
import { wrong } from '../kv/call-options.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { KeptKey } from './kept-key.ts';
import type { KeepOptions } from './kept-keys.ts';

/** Throws unless the option `reads` is a list of keys. */
export function checkReads(reads: unknown): void {
  const isList = Array.isArray(reads) && reads.length <= READS_MAX;
  if (isList && reads.every((key) => readKeyFault(key) === undefined)) return;
  throw wrong('reads', `a list of up to ${READS_MAX} keys or prefixes (ending in "/")`, reads);
}

/**
 * Keeps the record of one program while it runs. `writer` is unique among the programs of the service. A store that
 * refuses the record is worth one warning.
 */
export function keepReads(
  client: KeyCalls,
  service: string,
  writer: string,
  keys: readonly string[],
  options: KeepOptions,
): KeptKey {
  const record: ReadsRecord = { host: hostname(), keys: [...new Set(keys)].sort() };
  const kept = new KeptKey(client, `${READS_PREFIX}${service}/${writer}`, JSON.stringify(record), options);
  // Later problems are those of the store, which others report.
  kept.on('problem', () => {});
  kept.start().catch((error: Error) => {
    if (error instanceof RosterError && error.status === GrpcStatus.CANCELLED) return;
    process.emitWarning(`cannot report which keys ${service} reads: ${error.message}`, 'RosterWarning');
  });
  return kept;
}

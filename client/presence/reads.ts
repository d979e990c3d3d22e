/** Publishes the keys that an application reads, for operators to inspect. Purely informational. */
import { hostname } from 'node:os';
import { GrpcStatus, RosterError } from '../../core/errors.ts';
import { findReadKeyError, READS_MAX, READS_PREFIX, type ReadsRecord } from '../../model/services/reads.ts';
import { invalidOption } from '../kv/call-options.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { KeptKey } from './kept-key.ts';
import type { KeepOptions } from './kept-keys.ts';

/** Throws unless the `reads` option is a list of keys. */
export function checkReads(reads: unknown): void {
  const isList = Array.isArray(reads) && reads.length <= READS_MAX;
  if (isList && reads.every((key) => findReadKeyError(key) === undefined)) return;
  throw invalidOption('reads', `a list of up to ${READS_MAX} keys or prefixes (ending in "/")`, reads);
}

/**
 * Maintains the reads record of one process while it runs. `writer` must be unique within the service. Emits a single
 * warning if the store rejects the record.
 */
export function maintainReadsRecord(
  client: KeyCalls,
  service: string,
  writer: string,
  keys: readonly string[],
  options: KeepOptions,
): KeptKey {
  const record: ReadsRecord = { host: hostname(), keys: [...new Set(keys)].sort() };
  const kept = new KeptKey(client, `${READS_PREFIX}${service}/${writer}`, JSON.stringify(record), options);
  // Any later problem is a store failure, which is reported elsewhere.
  kept.on('problem', () => {});
  kept.start().catch((error: Error) => {
    if (error instanceof RosterError && error.status === GrpcStatus.CANCELLED) return;
    process.emitWarning(`cannot report which keys ${service} reads: ${error.message}`, 'RosterWarning');
  });
  return kept;
}

/** Lists and deletes the records of a service's crashes. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { KeyValue } from '../../core/wire/messages.ts';
import { FAILURES_PREFIX, parseFailureRecord } from '../../model/services/failure.ts';
import type { CallOptions } from '../kv/api.ts';
import { decodeText } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { del, unchanged } from '../kv/txn.ts';

export interface StoredCrash {
  readonly id: string;
  readonly node: string;
  readonly sinceMs: number;
  readonly siblings: readonly string[];
  readonly pair: KeyValue;
}

export async function listCrashes(
  client: Pick<KeyCalls, 'getPrefix'>,
  name: string,
  options: CallOptions,
): Promise<StoredCrash[]> {
  const prefix = `${FAILURES_PREFIX}${name}/`;
  return (await client.getPrefix(prefix, options)).kvs.flatMap((pair) => {
    const record = parseFailureRecord(decodeText(pair.value));
    if (!record?.exited) return [];
    const id = byteStringToUtf8(pair.key).slice(prefix.length);
    return { id, node: record.agent, sinceMs: Date.parse(record.since), siblings: record.siblings ?? [], pair };
  });
}

/** Resolves with false if the record has changed since it was read. */
export async function deleteCrash(
  client: Pick<KeyCalls, 'txn'>,
  { pair }: StoredCrash,
  options: CallOptions,
): Promise<boolean> {
  return (await client.txn({ compare: [unchanged(pair, pair.mod_revision)], success: [del(pair)] }, options)).succeeded;
}

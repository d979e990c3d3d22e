/** Changes the owner records of a route, for load balancers and `rosterctl`. */
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import type { TxnRequest } from '../../core/wire/messages.ts';
import type { OwnerChange } from '../../model/routes/ownership.ts';
import {
  formatOwnerKey,
  formatOwnerPrefix,
  parseOwnerRecord,
  serializeOwner,
} from '../../model/routes/owner-record.ts';
import type { CallOptions, EtcdClient } from './api.ts';
import { decodeText, prefixRange } from './key.ts';
import { readAll } from './pages.ts';
import { del, put, unchangedSince } from './txn.ts';

/** A load balancer can write the route's record between the read and the move. */
const MOVE_ATTEMPTS_MAX = 5;

export function toOwnerTxn({ route, revision, written, deleted }: OwnerChange): TxnRequest {
  return {
    compare: [unchangedSince(prefixRange(formatOwnerPrefix(route)), revision)],
    success: [
      ...deleted.map((record) => del(formatOwnerKey(record))),
      ...written.map((record) => put(formatOwnerKey(record), Buffer.from(serializeOwner(record)))),
    ],
    failure: [],
  };
}

/** Resolves to undefined if the route's records keep changing. */
export async function moveOwner(
  client: Pick<EtcdClient, 'range' | 'txn'>,
  route: string,
  service: string,
  options: CallOptions = {},
): Promise<{ previous: string | undefined } | undefined> {
  for (let attempt = 0; attempt < MOVE_ATTEMPTS_MAX; attempt++) {
    const { kvs, revision } = await readAll(client, prefixRange(formatOwnerPrefix(route)), options);
    const records = kvs
      .sort((a, b) => a.create_revision - b.create_revision)
      .flatMap(({ key, value }) => parseOwnerRecord(byteStringToUtf8(key), decodeText(value)) ?? []);
    const deleted = records.filter((record) => record.service !== service);
    if (records.length > 0 && deleted.length === 0) return { previous: service };
    const sinceMs = Math.max(Date.now(), ...records.map((record) => record.sinceMs + 1));
    const txn = toOwnerTxn({ route, revision, written: [{ route, service, sinceMs }], deleted });
    if ((await client.txn(txn, options)).succeeded) return { previous: deleted[0]?.service };
  }
  return undefined;
}

import type { Client } from '../../../client/etcd/client.ts';
import type { PruneClient } from '../../../client/presence/prune-round.ts';
import type { TxnRequest } from '../../../core/wire/messages.ts';

/** Runs `interfere` before the caller receives the response to the first transaction that matches. */
export function interceptTxn(
  client: Client,
  matches: (request: Partial<TxnRequest>) => boolean,
  interfere: () => Promise<unknown>,
): PruneClient {
  let interference: Promise<unknown> | undefined;
  return {
    range: client.range.bind(client),
    keepLease: client.keepLease.bind(client),
    leaseRevoke: client.leaseRevoke.bind(client),
    async txn(request, options) {
      const response = await client.txn(request, options);
      if (matches(request)) interference ??= interfere();
      await interference;
      return response;
    },
  };
}

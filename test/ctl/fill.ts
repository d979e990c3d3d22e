import type { Client } from '../../client/index.ts';
import { defaults } from '../../core/wire/binary.ts';
import { PutRequest } from '../../core/wire/messages.ts';

/** Writes many small key-value pairs in transactions of 100. */
export async function fill(client: Client, pairs: readonly { key: string; value: string }[]): Promise<void> {
  for (let at = 0; at < pairs.length; at += 100) {
    const success = pairs.slice(at, at + 100).map(({ key, value }) => ({
      request_put: { ...defaults(PutRequest), key, value: Buffer.from(value) },
    }));
    await client.txn({ success });
  }
}

import type { Client } from '../../client/index.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { PutRequest } from '../../core/wire/messages.ts';

/** Writes many small key-value pairs in transactions of 100. */
export async function putMany(client: Client, pairs: readonly { key: string; value: string }[]): Promise<void> {
  for (let offset = 0; offset < pairs.length; offset += 100) {
    const success = pairs.slice(offset, offset + 100).map(({ key, value }) => ({
      request_put: { ...createDefaultMessage(PutRequest), key, value: Buffer.from(value) },
    }));
    await client.txn({ success });
  }
}

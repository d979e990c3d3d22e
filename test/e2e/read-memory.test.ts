import { afterEach, expect, it, vi } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { PutRequest } from '../../core/wire/messages.ts';
import { type RunningRoster, startRoster } from '../support/roster.ts';
import { SOAK_ONLY } from '../support/tier.ts';

const KEYS = 60_000;
const READERS = 12;
const HEAP_MIB = 160;

let roster: RunningRoster | undefined;
afterEach(async () => {
  vi.unstubAllEnvs();
  await roster?.stop();
});

it('stays up while many clients read all keys concurrently through every API', SOAK_ONLY, async () => {
  vi.stubEnv('NODE_OPTIONS', `--max-old-space-size=${HEAP_MIB}`);
  roster = await startRoster();
  const { endpoint } = roster;
  const client = new Client({ endpoints: [endpoint] });
  for (let offset = 0; offset < KEYS; offset += 1200) {
    await Promise.all(
      Array.from({ length: 10 }, (_, i) => {
        const success = Array.from({ length: 120 }, (__, j) => {
          const key = `key/${String(offset + 120 * i + j).padStart(8, '0')}`;
          return { request_put: { ...createDefaultMessage(PutRequest), key, value: Buffer.from('v') } };
        });
        return client.txn({ success });
      }),
    );
  }
  client.close();
  const rangeViaGateway = (options: object) =>
    fetch(`http://${endpoint}/v3/kv/range`, {
      method: 'POST',
      body: JSON.stringify({ key: 'AA==', range_end: 'AA==', ...options }),
    });
  const readMethods: readonly (() => Promise<Response>)[] = [
    () => rangeViaGateway({}),
    () => rangeViaGateway({ sort_target: 'MOD', sort_order: 'DESCEND' }),
    () => rangeViaGateway({ keys_only: true }),
    () => rangeViaGateway({ sort_target: 'MOD', limit: 10 }),
    () => fetch(`http://${endpoint}/kv/?prefix&sort=value`),
  ];
  for (const read of readMethods) {
    const statuses = await Promise.all(
      Array.from({ length: READERS }, async () => {
        const response = await read();
        // The body is discarded as it arrives.
        for await (const _ of response.body!);
        return response.status;
      }),
    );
    expect(statuses.filter((status) => status !== 200 && status !== 429)).toEqual([]);
    expect(statuses).toContain(200);
  }
});

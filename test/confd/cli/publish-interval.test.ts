import { expect, it, onTestFinished, vi } from 'vitest';
import type { EtcdClient } from '../../../client/kv/api.ts';
import { Publisher } from '../../../confd/cli/publisher.ts';
import { createRecordingLog } from '../../registrator/store.ts';

it.each([
  [10, 10],
  [5_000, 2],
])('collects %i reports %i times in ten seconds of steady changes', async (count, expected) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  const client = { keepLease: () => Promise.reject(new Error('unreachable')) } as unknown as EtcdClient;
  const publisher = new Publisher(client, { node: 'n', withOutput: false, log: createRecordingLog() });
  onTestFinished(() => {
    vi.useRealTimers();
    return publisher.close();
  });
  const read = vi.fn(() =>
    Array.from({ length: count }, (_, n) => ({ resource: `r${n}`, prefixes: [], reloads: 0, state: 'ok' as const })),
  );
  for (let ms = 0; ms < 10_000; ms += 100) {
    publisher.update(read);
    await vi.advanceTimersByTimeAsync(100);
  }
  expect(read).toHaveBeenCalledTimes(expected);
});

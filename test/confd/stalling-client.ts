import type { EtcdClient, WatchItem } from '../../client/kv/api.ts';
import { GrpcStatus, otherError } from '../../core/errors.ts';

/** Simulates network problems between a real store and the mirror by stalling watches and failing range calls. */
export interface StallingClient extends EtcdClient {
  /** Stalls watches whose range begins with `start` until `release` is called. */
  hold(start: string): void;
  release(): void;
  /** Makes the next `count` range calls fail. */
  failRanges(count: number): void;
  readonly rangeCalls: number;
}

export function createStallingClient(client: EtcdClient): StallingClient {
  let held: string | undefined;
  let failures = 0;
  let ranges = 0;
  let waiting: (() => void)[] = [];
  const waitWhileHeld = async (start: string): Promise<void> => {
    while (held !== undefined && start.startsWith(held)) await new Promise<void>((resolve) => waiting.push(resolve));
  };
  async function* stallWatch(start: string, items: AsyncIterableIterator<WatchItem>, signal: AbortSignal | undefined) {
    for await (const item of items) {
      await waitWhileHeld(start);
      if (signal?.aborted) return;
      yield item;
    }
  }
  return {
    hold(start) {
      held = start;
    },
    release() {
      held = undefined;
      const waiters = waiting;
      waiting = [];
      for (const wake of waiters) wake();
    },
    failRanges(count) {
      failures = count;
    },
    get rangeCalls() {
      return ranges;
    },
    range(request, options) {
      ranges++;
      if (failures === 0) return client.range(request, options);
      failures--;
      return Promise.reject(otherError(GrpcStatus.UNAVAILABLE, 'the network is gone'));
    },
    watch(key, options) {
      const start = typeof key === 'string' ? key : Buffer.from(key).toString();
      return stallWatch(start, client.watch(key, options), options?.signal);
    },
    get: (...args) => client.get(...args),
    getPrefix: (...args) => client.getPrefix(...args),
    put: (...args) => client.put(...args),
    delete: (...args) => client.delete(...args),
    txn: (...args) => client.txn(...args),
    compact: (...args) => client.compact(...args),
    keepLease: (...args) => client.keepLease(...args),
    status: (...args) => client.status(...args),
    memberList: (...args) => client.memberList(...args),
    close: () => client.close(),
  };
}

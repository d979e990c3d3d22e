import { describe, expect, it } from 'vitest';
import { WATCH_QUEUE_BYTES_MAX, WATCH_QUEUE_ITEMS_MAX, Watch, type WatchHost } from '../../../client/watch/watch.ts';
import { createDefaultMessage } from '../../../core/wire/binary.ts';
import { type Event, KeyValue, WatchResponse } from '../../../core/wire/messages.ts';

/** Stands in for the stream and records the watch's requests. */
class RecordingHost implements WatchHost {
  created: number[] = [];
  releaseCount = 0;
  removeCount = 0;

  create(watch: Watch): void {
    this.created.push(watch.createRequest().start_revision);
  }

  release(): void {
    this.releaseCount++;
  }

  remove(): void {
    this.removeCount++;
  }
}

const put = (revision: number, size = 0): Event => ({
  type: 0,
  kv: { ...createDefaultMessage(KeyValue), key: 'k', mod_revision: revision, value: new Uint8Array(size) },
});
const response = (part: Partial<WatchResponse>): WatchResponse => ({ ...createDefaultMessage(WatchResponse), ...part });
const header = (revision: number) => ({ cluster_id: 0n, member_id: 0n, revision, raft_term: 0 });

async function drain(watch: Watch, count: number): Promise<number[]> {
  const revisions: number[] = [];
  for (let i = 0; i < count; i++) {
    const { value } = await watch.next();
    if (value?.kind === 'events') revisions.push(value.revision);
  }
  return revisions;
}

describe('watch queue', () => {
  it('cancels the server-side watch when full, and resumes at the next revision when half empty', async () => {
    const host = new RecordingHost();
    const watch = new Watch(host, { key: 'k', start_revision: 1 });
    for (let revision = 1; revision <= WATCH_QUEUE_ITEMS_MAX; revision++) {
      watch.receive(response({ events: [put(revision)] }));
    }
    expect(host.releaseCount).toBe(0);
    watch.receive(response({ events: [put(WATCH_QUEUE_ITEMS_MAX + 1)] }));
    expect({ hostReleased: host.releaseCount, watchReleased: watch.released }).toEqual({
      hostReleased: 1,
      watchReleased: true,
    });
    // In-flight events are not queued because the server will resend them.
    watch.receive(response({ events: [put(WATCH_QUEUE_ITEMS_MAX + 2)] }));
    const half = WATCH_QUEUE_ITEMS_MAX / 2;
    expect(await drain(watch, half)).toHaveLength(half);
    expect(host.created).toEqual([]);
    await watch.next();
    expect(host.created).toEqual([WATCH_QUEUE_ITEMS_MAX + 2]);
    watch.receive(response({ events: [put(WATCH_QUEUE_ITEMS_MAX + 2)] }));
    const rest = await drain(watch, half + 1);
    expect(rest.at(-1)).toBe(WATCH_QUEUE_ITEMS_MAX + 2);
    expect(rest).toHaveLength(half + 1);
  });

  it('also has a byte limit', async () => {
    const host = new RecordingHost();
    const watch = new Watch(host, { key: 'k', start_revision: 1 });
    watch.receive(response({ events: [put(1, WATCH_QUEUE_BYTES_MAX / 2)] }));
    expect(host.releaseCount).toBe(0);
    watch.receive(response({ events: [put(2, WATCH_QUEUE_BYTES_MAX / 2)] }));
    expect(host.releaseCount).toBe(1);
    expect(await drain(watch, 2)).toEqual([1, 2]);
    expect(host.created).toEqual([3]);
  });

  it('does not count an item that the consumer is already waiting for', async () => {
    const host = new RecordingHost();
    const watch = new Watch(host, { key: 'k', start_revision: 1 });
    const waiting = watch.next();
    watch.receive(response({ events: [put(1, WATCH_QUEUE_BYTES_MAX + 1)] }));
    expect(host.releaseCount).toBe(0);
    expect((await waiting).value).toMatchObject({ revision: 1 });
  });
});

describe('a watch', () => {
  it('splits responses by revision, joins fragments and drops duplicate events', async () => {
    const watch = new Watch(new RecordingHost(), { key: 'k', start_revision: 3 });
    watch.receive(response({ created: true, header: header(9) }));
    watch.receive(response({ fragment: true, events: [put(3), put(4)] }));
    watch.receive(response({ fragment: true, events: [put(4)] }));
    watch.receive(response({ events: [put(4), put(6)] }));
    watch.receive(response({ events: [put(6), put(7)] }));
    const items = [await watch.next(), await watch.next(), await watch.next(), await watch.next()];
    expect(items.map(({ value }) => [value.revision, value.events.length])).toEqual([
      [3, 1],
      [4, 3],
      [6, 1],
      [7, 1],
    ]);
    expect(watch.createRequest().start_revision).toBe(8);
  });

  it('discards the fragments of a broken stream', async () => {
    const watch = new Watch(new RecordingHost(), { key: 'k', start_revision: 3 });
    watch.receive(response({ fragment: true, events: [put(3)] }));
    expect(watch.createRequest().start_revision).toBe(3);
    watch.receive(response({ events: [put(3), put(3)] }));
    expect((await watch.next()).value.events).toHaveLength(2);
  });

  it('resumes after its creation revision if it has no start revision', () => {
    const watch = new Watch(new RecordingHost(), { key: 'k' });
    expect(watch.createRequest().start_revision).toBe(0);
    watch.receive(response({ created: true, header: header(9) }));
    watch.receive(response({ created: true, header: header(12) }));
    expect(watch.createRequest().start_revision).toBe(10);
  });

  it('advances with progress notifications, and queues only the latest one', async () => {
    const watch = new Watch(new RecordingHost(), { key: 'k', start_revision: 3 });
    for (const revision of [5, 6, 7]) watch.receive(response({ header: header(revision) }));
    watch.receive(response({ header: header(7), events: [put(8)] }));
    expect(await watch.next()).toEqual({ value: { kind: 'progress', revision: 7 }, done: false });
    expect(watch.createRequest().start_revision).toBe(9);
  });

  it('delivers queued events before an error, and throws the error only once', async () => {
    const host = new RecordingHost();
    const watch = new Watch(host, { key: 'k' });
    watch.receive(response({ events: [put(1)] }));
    const reason = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';
    watch.receive(response({ canceled: true, cancel_reason: reason }));
    expect(host.removeCount).toBe(1);
    expect((await watch.next()).value.revision).toBe(1);
    await expect(watch.next()).rejects.toMatchObject({ code: 'PermissionDenied' });
    expect((await watch.next()).done).toBe(true);
  });
});

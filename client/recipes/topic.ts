/**
 * Publish/subscribe on a single key. Each message is a revision of that key, so the store holds one key per topic.
 * Subscribers that reconnect catch up from the history, unless it has been compacted.
 */
import { asBuffer } from '../../core/util/bytes.ts';
import { EventType } from '../../core/wire/messages.ts';
import type { AnyClient, CallOptions } from '../kv/api.ts';
import { checkCallOptionNames, checkSignal } from '../kv/call-options.ts';
import { toEtcdClient } from './any-client.ts';

/** A message from `subscribe`, or a `gap` if messages before `revision` may have been lost to compaction. */
export type TopicItem =
  | { readonly kind: 'message'; readonly revision: number; readonly value: Uint8Array; readonly text: string }
  /** Messages before `revision` may be missing, because they were compacted. */
  | { readonly kind: 'gap'; readonly revision: number };

/** Sends a message to the topic's subscribers, and resolves with the message's revision. */
export async function publish(
  client: AnyClient,
  topic: string,
  value: string | Uint8Array,
  options?: CallOptions,
): Promise<number> {
  checkCallOptionNames('publish', options);
  return (await toEtcdClient(client).put(topic, value, options)).header!.revision;
}

/**
 * Yields the messages after `afterRevision` (0 for new ones only), in order and exactly once, across reconnects, until
 * `signal` fires. To continue after a restart, pass the revision of the last processed message.
 */
export async function* subscribe(
  client: AnyClient,
  topic: string,
  signal: AbortSignal,
  afterRevision = 0,
): AsyncGenerator<TopicItem, void, void> {
  const etcd = toEtcdClient(client);
  checkSignal(signal);
  let next = afterRevision === 0 ? 0 : afterRevision + 1;
  while (!signal.aborted) {
    for await (const item of etcd.watch(topic, { start_revision: next, signal })) {
      if (item.kind === 'compacted') {
        next = item.compactRevision + 1;
        yield { kind: 'gap', revision: next };
        break;
      }
      if (item.kind !== 'events') continue;
      next = item.revision + 1;
      for (const { type, kv } of item.events) {
        if (type !== EventType.values.PUT) continue;
        yield { kind: 'message', revision: item.revision, value: kv.value, text: asBuffer(kv.value).toString('utf8') };
      }
    }
  }
}

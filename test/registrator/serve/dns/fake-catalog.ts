/** Test fixture: a service catalog that needs no store. */
import type { WatchItem } from '../../../../client/kv/api.ts';
import { utf8ToByteString } from '../../../../core/util/bytes.ts';
import { createDefaultMessage } from '../../../../core/wire/binary.ts';
import { EventType, type KeyValue, ResponseHeader } from '../../../../core/wire/messages.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { Catalog } from '../../../../registrator/catalog/catalog.ts';

export const ROOT = '/catalog/';
const FIRST_REVISION = 7;

type Pair = [key: string, value: string];

export function jsonPair(name: string, id: string, fields: object = {}): Pair {
  return [`${ROOT}${name}/${id}`, JSON.stringify({ name, id, ip: '10.0.0.7', port: 80, state: 'up', ...fields })];
}

/** Starts a catalog with the given key-value pairs. `change` puts a key, and `remove` deletes a key. */
export async function startMutableCatalog(pairs: readonly Pair[]) {
  const changes: { type: number; pair: Pair }[] = [];
  let wake = (): void => {};
  const client = {
    range: async () => ({
      header: { ...createDefaultMessage(ResponseHeader), revision: FIRST_REVISION },
      kvs: pairs.map((pair) => toKeyValue(pair, FIRST_REVISION)),
      more: false,
      count: pairs.length,
    }),
    async *watch(_key: unknown, { signal }: { signal?: AbortSignal } = {}): AsyncIterableIterator<WatchItem> {
      signal?.addEventListener('abort', () => wake());
      for (let revision = FIRST_REVISION + 1; !signal?.aborted;) {
        const next = changes.shift();
        if (next === undefined) {
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
          continue;
        }
        yield { kind: 'events', revision, events: [{ type: next.type, kv: toKeyValue(next.pair, revision) }] };
        revision++;
      }
    },
  };
  const catalog = new Catalog(client, ROOT, silentLogger);
  catalog.start();
  await catalog.waitPastRevision(0, 10_000);
  const add = (type: number, pair: Pair): void => {
    changes.push({ type, pair });
    wake();
  };
  const change = (pair: Pair): void => add(EventType.values.PUT, pair);
  const remove = ([key]: Pair): void => add(EventType.values.DELETE, [key, '']);
  return { catalog, change, remove };
}

export async function startFixedCatalog(pairs: readonly Pair[]): Promise<Catalog> {
  return (await startMutableCatalog(pairs)).catalog;
}

function toKeyValue([key, value]: Pair, revision: number): KeyValue {
  return {
    key: utf8ToByteString(key),
    value: Buffer.from(value),
    lease: 0n,
    create_revision: revision,
    mod_revision: revision,
    version: 1,
  };
}

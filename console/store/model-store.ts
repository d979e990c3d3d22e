/** Implements the model's `Store` interface on top of the console API. */
import { nestWrites, splitIntoChunks } from '../../model/nested-writes.ts';
import type {
  LookupResult,
  RevisionCondition,
  Store,
  StoreEntry,
  StoreListOptions,
  StoreTransaction,
  Write,
} from '../../model/store.ts';
import { t } from '../text/text.ts';
import { type Bytes, prefixEnd, toDisplayText } from './bytes.ts';
import { decodeKeyValue, type Pair, readAll, type WirePair } from './keys.ts';
import { mayRead, mayReadKey, mayWriteKey } from './permissions.ts';
import { loadSession, mayChange, ResponseError, rpc } from './session.ts';
import { buildDeleteOp } from './txn-parts.ts';

/** Keys per request. */
const PAGE_SIZE = 500;
const LOOKUP_SIZE = 50;

interface WireTxn {
  readonly header: { readonly revision: string };
  readonly succeeded?: boolean;
  readonly responses?: readonly { readonly response_range?: { readonly kvs?: readonly WirePair[] } }[];
}

export class ConsoleStore implements Store {
  readonly #reason: string;

  /** `reason` is recorded in the history of each commit. */
  constructor(reason = '') {
    this.#reason = reason;
  }

  async get(keys: readonly Bytes[], revision = 0): Promise<LookupResult> {
    const success = keys.map((key) => ({ request_range: { key: btoa(key), revision: String(revision) } }));
    const { header, responses = [] } = await this.#explainDenial(rpc<WireTxn>('kv/txn', { success }), () =>
      describeUnreadable(keys.map((key) => ({ key }))),
    );
    const entries = responses.map(({ response_range: range }) => range?.kvs?.map(decodeKeyValue)[0]);
    return { entries, revision: Number(header.revision) };
  }

  async *list(
    prefix: Bytes,
    { revision = 0, keysOnly = false }: StoreListOptions = {},
  ): AsyncGenerator<readonly Pair[]> {
    const read = readAll(prefix, PAGE_SIZE, { at: revision, keysOnly });
    yield (await this.#explainDenial(read, () => describeUnreadable([{ key: prefix, isPrefix: true }]))).pairs;
  }

  async commit({ conditions, writes }: StoreTransaction): Promise<boolean> {
    const request = toGatewayRequest({ conditions, writes });
    const describe = () => describeUnreadable(conditions) ?? describeUnwritable(writes);
    try {
      return (await this.#explainDenial(rpc<WireTxn>('kv/txn', request, this.#reason), describe)).succeeded === true;
    } catch (error) {
      if (error instanceof ResponseError && error.message.endsWith('key not found')) return false;
      throw error;
    }
  }

  async validate(writes: readonly Write[]): Promise<void> {
    // The server validates both branches, and with no conditions the failure branch never runs.
    await this.#explainDenial(rpc('kv/txn', { failure: toOperations(writes, 0) }), () => describeUnwritable(writes));
  }

  isPermissionDenied(error: unknown): error is Error {
    return error instanceof ResponseError && error.status === 403;
  }

  /** The server's "permission denied" error does not name a key, so `describe` finds it from the user's permissions. */
  async #explainDenial<T>(request: Promise<T>, describe: () => string | undefined): Promise<T> {
    try {
      return await request;
    } catch (error) {
      if (!this.isPermissionDenied(error)) throw error;
      // The permissions may have been revoked since the page loaded.
      if (describe() === undefined) await loadSession();
      const message = describe();
      throw message === undefined ? error : new ResponseError(403, { error: message });
    }
  }
}

/** Reads any number of keys. The entries are in the order of the keys, and undefined for a missing key. */
export async function lookUpKeys(
  keys: readonly Bytes[],
  onRead?: (keys: number) => void,
): Promise<(StoreEntry | undefined)[]> {
  const entries: (StoreEntry | undefined)[] = [];
  for (const part of splitIntoChunks(keys, LOOKUP_SIZE)) {
    entries.push(...(await new ConsoleStore().get(part)).entries);
    onRead?.(entries.length);
  }
  return entries;
}

function describeUnreadable(ranges: readonly Pick<RevisionCondition, 'key' | 'isPrefix'>[]): string | undefined {
  const denied = ranges.find(({ key, isPrefix }) => !(isPrefix ? mayRead(key) : mayReadKey(key)));
  if (denied === undefined) return undefined;
  return denied.isPrefix
    ? t('Permission denied: cannot read the prefix {prefix}', { prefix: toDisplayText(denied.key) })
    : t('Permission denied: cannot read the key {key}', { key: toDisplayText(denied.key) });
}

function describeUnwritable(writes: readonly Write[]): string | undefined {
  // A read-only console reports its own reason.
  const denied = mayChange() ? writes.find(({ key }) => !mayWriteKey(key)) : undefined;
  return denied && t('Permission denied: cannot write the key {key}', { key: toDisplayText(denied.key) });
}

export function toGatewayRequest({ conditions, writes }: StoreTransaction): object {
  return { compare: conditions.map(toCompare), success: toOperations(writes, conditions.length) };
}

function toCompare({ key, isPrefix, operator, modRevision }: RevisionCondition): object {
  return {
    key: btoa(key),
    ...(isPrefix && { range_end: btoa(prefixEnd(key)) }),
    target: 'MOD',
    result: operator === 'equals' ? 'EQUAL' : 'LESS',
    mod_revision: String(modRevision),
  };
}

function toOperations(writes: readonly Write[], conditions: number): object[] {
  return nestWrites(writes.map(toOperation), conditions, (success) => ({ request_txn: { success } }));
}

function toOperation({ key, value, lease = 0n }: Write): object {
  if (value === undefined) return buildDeleteOp(key);
  const leasing = lease === 'keep' ? { ignore_lease: true } : { lease: String(lease) };
  return { request_put: { key: btoa(key), value: btoa(value), ...leasing } };
}

/**
 * Evaluates a transaction's operations against a snapshot, without modifying the store. Error messages match Consul's.
 */
import { bytesEqual, EMPTY_BYTES } from '../../../../core/util/bytes.ts';
import { type ConsulKvEntry, NO_STATE, type SessionLock } from './entry.ts';
import type { ConsulSession } from './session.ts';

const WRITE_VERBS = ['set', 'cas', 'lock', 'unlock', 'delete', 'delete-cas', 'delete-tree'] as const;
const READ_VERBS = ['get', 'get-or-empty', 'get-tree', 'check-index', 'check-session', 'check-not-exists'] as const;
type WriteVerb = (typeof WRITE_VERBS)[number];
type ReadVerb = (typeof READ_VERBS)[number];

const NO_ENTRY: ConsulKvEntry = { value: EMPTY_BYTES, state: NO_STATE, created: 0, modified: 0 };

export interface ConsulKvOperation {
  readonly verb: string;
  /** The value's key in the store. */
  readonly key: string;
  /** The key name as seen by the client. */
  readonly name: string;
  readonly value: Uint8Array;
  /** An unsigned 64-bit integer, in decimal. */
  readonly flags: string;
  readonly index: number;
  readonly session: string;
}

/** A view of the store at one revision. */
export interface StoreView {
  readonly revision: number;
  entry(key: string): ConsulKvEntry | undefined;
  /** Returns the entries under the prefix, in key order. */
  listTree(prefix: string): readonly (readonly [key: string, ConsulKvEntry])[];
  /** Whether a lock delay is in effect for the key. */
  isDelayed(key: string): boolean;
  session(id: string): ConsulSession | undefined;
}

export interface ConsulKvResult {
  readonly key: string;
  readonly entry: ConsulKvEntry;
  readonly withValue: boolean;
}

/** A failed operation. `isError` indicates whether Consul returns an error rather than `false`. */
export interface OperationFailure {
  readonly at: number;
  readonly text: string;
  readonly isError: boolean;
}

class OperationError extends Error {
  readonly isError: boolean;

  constructor(text: string, isError = false) {
    super(text);
    this.isError = isError;
  }
}

/** The state of the keys after the operations are applied. */
export class PendingKvState {
  /** The modified keys. Undefined marks a deletion. */
  readonly changedEntries = new Map<string, ConsulKvEntry | undefined>();
  /** Prefixes that were deleted recursively. Entries in `changedEntries` apply on top of these deletions. */
  readonly cleared: string[] = [];
  /** Keys, prefixes and sessions on which the results depend. */
  readonly readSet = { keys: new Set<string>(), trees: new Set<string>(), sessions: new Set<string>() };
  readonly #base: StoreView;

  constructor(base: StoreView) {
    this.#base = base;
  }

  /** The earliest revision at which the changes can commit. */
  get revision(): number {
    return this.#base.revision + 1;
  }

  /** Reads a key without recording a dependency on it. */
  peek(key: string): ConsulKvEntry | undefined {
    if (this.changedEntries.has(key)) return this.changedEntries.get(key);
    return this.cleared.some((prefix) => key.startsWith(prefix)) ? undefined : this.#base.entry(key);
  }

  get(key: string): ConsulKvEntry | undefined {
    this.readSet.keys.add(key);
    return this.peek(key);
  }

  listTree(prefix: string): [string, ConsulKvEntry][] {
    this.readSet.trees.add(prefix);
    const found = new Set(this.#base.listTree(prefix).map(([key]) => key));
    for (const key of this.changedEntries.keys()) if (key.startsWith(prefix)) found.add(key);
    const entries = [...found].map((key): [string, ConsulKvEntry | undefined] => [key, this.peek(key)]);
    return entries
      .filter((pair): pair is [string, ConsulKvEntry] => pair[1] !== undefined)
      .sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  }

  /** Skips the write if the key is unchanged, to avoid waking its readers. */
  put(key: string, update: Pick<ConsulKvEntry, 'value' | 'state'>): ConsulKvEntry {
    const current = this.peek(key);
    if (current !== undefined && isEqual(current, update)) return current;
    // Keep the create revision: the store never sees a deletion that the same transaction overwrites.
    const entry = { ...update, created: this.#base.entry(key)?.created, modified: undefined };
    this.changedEntries.set(key, entry);
    return entry;
  }

  delete(key: string): void {
    if (this.peek(key) !== undefined) this.changedEntries.set(key, undefined);
  }

  deleteTree(prefix: string): void {
    for (const key of [...this.changedEntries.keys()]) if (key.startsWith(prefix)) this.changedEntries.delete(key);
    this.cleared.push(prefix);
  }

  /** Returns the lock that the session would hold. Throws if the session cannot acquire it. */
  lock(key: string, name: string, id: string): SessionLock {
    const session = this.session(id);
    const held = this.get(key)?.state.held;
    if (held !== undefined && held.session !== id) {
      throw new OperationError(`failed to lock key ${JSON.stringify(name)}, lock is already held`);
    }
    if (held === undefined && this.#base.isDelayed(key)) {
      throw new OperationError(`failed to lock key ${JSON.stringify(name)} due to lock delay`);
    }
    const { node, lease, lockDelayNs, behavior } = session;
    const delaySeconds = Math.ceil(lockDelayNs / 1e9);
    return { session: id, node, lease: String(lease), delaySeconds, deletes: behavior === 'delete' };
  }

  session(id: string): ConsulSession {
    if (id === '') throw new OperationError('missing session', true);
    if (id.length !== 36) {
      throw new OperationError('failed session lookup: index error: UUID must be 36 characters', true);
    }
    const session = this.#base.session(id);
    if (session === undefined) throw new OperationError(`invalid session ${JSON.stringify(id)}`, true);
    this.readSet.sessions.add(id);
    return session;
  }
}

/** Evaluates every operation, even after a failure. The draft is valid only if none failed. */
export function evaluate(operations: readonly ConsulKvOperation[], base: StoreView) {
  const draft = new PendingKvState(base);
  const results: ConsulKvResult[] = [];
  const failures: OperationFailure[] = [];
  for (const [at, operation] of operations.entries()) {
    try {
      results.push(...evaluateOperation(operation, draft));
    } catch (error) {
      if (!(error instanceof OperationError)) throw error;
      failures.push({ at, text: error.message, isError: error.isError });
    }
  }
  return { draft, results, failures };
}

function evaluateOperation(operation: ConsulKvOperation, draft: PendingKvState): ConsulKvResult[] {
  const { verb } = operation;
  if (isWrite(verb)) return evaluateWrite(verb, operation, draft);
  if (isRead(verb)) return evaluateRead(verb, operation, draft);
  throw new OperationError(`unknown KV verb ${JSON.stringify(verb)}`);
}

export function isWrite(verb: string): verb is WriteVerb {
  return (WRITE_VERBS as readonly string[]).includes(verb);
}

function isRead(verb: string): verb is ReadVerb {
  return (READ_VERBS as readonly string[]).includes(verb);
}

function evaluateWrite(
  verb: WriteVerb,
  { key, name, value, flags, index, session }: ConsulKvOperation,
  draft: PendingKvState,
): ConsulKvResult[] {
  const quoted = JSON.stringify(name);
  const put = (state: Partial<ConsulKvEntry['state']>): ConsulKvResult[] => {
    const current = draft.peek(key)?.state ?? NO_STATE;
    return [{ key, entry: draft.put(key, { value, state: { ...current, flags, ...state } }), withValue: false }];
  };
  switch (verb) {
    case 'set':
      return put({});
    case 'cas':
      if ((draft.get(key) ?? NO_ENTRY).modified === index) return put({});
      throw new OperationError(`failed to set key ${quoted}, index is stale`);
    case 'lock': {
      const held = draft.lock(key, name, session);
      const { lockIndex, held: before } = draft.get(key)?.state ?? NO_STATE;
      return put({ held, lockIndex: before === undefined ? lockIndex + 1 : lockIndex });
    }
    case 'unlock':
      if (session === '') throw new OperationError('missing session', true);
      if (draft.get(key)?.state.held?.session === session) return put({ held: undefined });
      throw new OperationError(`failed to unlock key ${quoted}, lock isn't held, or is held by another session`);
    case 'delete':
      draft.delete(key);
      return [];
    case 'delete-cas':
      if ((draft.get(key) ?? { modified: index }).modified !== index) {
        throw new OperationError(`failed to delete key ${quoted}, index is stale`);
      }
      draft.delete(key);
      return [];
    case 'delete-tree':
      draft.deleteTree(key);
      return [];
  }
}

function evaluateRead(
  verb: ReadVerb,
  { key, name, index, session }: ConsulKvOperation,
  draft: PendingKvState,
): ConsulKvResult[] {
  const quoted = JSON.stringify(name);
  if (verb === 'get-tree')
    return draft.listTree(key).map(([childKey, entry]) => ({ key: childKey, entry, withValue: true }));
  const entry = draft.get(key);
  if (verb === 'check-not-exists') {
    if (entry === undefined) return [];
    throw new OperationError(`key ${quoted} exists`);
  }
  if (entry === undefined) {
    if (verb === 'get-or-empty') return [{ key, entry: NO_ENTRY, withValue: true }];
    const errorPrefixes = {
      get: '',
      'check-index': 'failed to check index, ',
      'check-session': 'failed to check session, ',
    };
    throw new OperationError(`${errorPrefixes[verb]}key ${quoted} doesn't exist`);
  }
  const holder = entry.state.held?.session ?? '';
  if (verb === 'check-index' && entry.modified !== index) {
    throw new OperationError(
      `failed index check for key ${quoted}, current modify index ${entry.modified ?? draft.revision} != ${index}`,
    );
  }
  if (verb === 'check-session' && holder !== session) {
    const [actual, expected] = [JSON.stringify(holder), JSON.stringify(session)];
    throw new OperationError(`failed session check for key ${quoted}, current session ${actual} != ${expected}`);
  }
  return [{ key, entry, withValue: verb === 'get' || verb === 'get-or-empty' }];
}

function isEqual(a: Pick<ConsulKvEntry, 'value' | 'state'>, b: Pick<ConsulKvEntry, 'value' | 'state'>): boolean {
  return (
    a.state.flags === b.state.flags && a.state.held?.session === b.state.held?.session && bytesEqual(a.value, b.value)
  );
}

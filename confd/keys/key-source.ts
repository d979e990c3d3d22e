/**
 * Interface for the sources of the renderer's keys: the mirror of an etcd store, the other backends, and a merge of
 * several. test/conformance/key-source.ts tests all of them.
 */

import type { HoldStatus } from '../../client/catalog/report.ts';
import type { EtcdClient } from '../../client/kv/api.ts';
import type { Freshness } from '../../client/mirror/freshness.ts';
import type { Logger } from '../../lib/host/log.ts';
import type { Change, KeyTree } from './key-tree.ts';
import type { CanaryOverlay } from './releases.ts';

/** Called synchronously after a change of the tree, with all keys that changed together. */
export type ChangeListener = (changes: readonly Change[], revision: number) => void;

export interface KeySource {
  /** All keys in the scopes that are loaded. */
  readonly tree: KeyTree;
  /** Whether the source follows its backend by itself. Otherwise, {@link refresh} reads it. */
  readonly watching: boolean;
  /** Undefined while no keys are requested. */
  readonly freshness: Freshness | undefined;
  /** The number of keys in the tree that the store has lost in a restore or rebuild. */
  readonly retainedKeys: number;
  /** The services whose expired instances are still in the tree. */
  readonly holds?: readonly HoldStatus[];
  /** Why the keys may be out of date, in one sentence; undefined if they are not. */
  readonly trouble: string | undefined;
  /** The releases of the configurations among the keys, if this renderer takes part in their trials. */
  readonly releases?: CanaryOverlay | undefined;
  onChange(listener: ChangeListener): void;
  /** Sets the scopes to load. Keys outside all scopes are dropped. */
  setScopes(scopes: Iterable<string>): void;
  /** Reads everything again. Rejects if the backend does not answer or has unusable content. */
  refresh(signal: AbortSignal): Promise<void>;
  /**
   * Returns the current revision of all keys in `scopes`, or undefined while they are not loaded or show different
   * revisions.
   */
  revisionOf(scopes: readonly string[]): number | undefined;
  /** Calls `use` with the tree as soon as {@link revisionOf} returns a revision. Rejects when `signal` fires. */
  snapshot<T>(scopes: readonly string[], signal: AbortSignal, use: (tree: KeyTree, revision: number) => T): Promise<T>;
  /** Resolves when all background work has ended. */
  close(): Promise<void>;
}

/** Creates a source for one run of the renderer, which closes it. */
export type OpenKeys = (log: Logger, options: { watch: boolean }) => KeySource;

/** Where the renderer gets its keys: a client of an etcd v3 store, or a function that opens any other source. */
export type KeyOrigin = EtcdClient | OpenKeys;

/**
 * The interface shared by the renderer's key sources: the etcd store mirror, the other backends, and a merge of several
 * sources. test/conformance/key-source.ts tests all of them.
 */

import type { HoldStatus } from '../../client/catalog/report.ts';
import type { EtcdClient } from '../../client/kv/api.ts';
import type { Freshness } from '../../client/mirror/freshness.ts';
import type { Logger } from '../../lib/log/log.ts';
import type { CanaryOverlay } from './canary-overlay.ts';
import type { DeletedPrefixes } from './deleted-prefixes.ts';
import type { KeyTree, TreeChange } from './key-tree.ts';

/** Called synchronously after the tree changes, with all keys that changed together. */
export type ChangeListener = (changes: readonly TreeChange[], revision: number) => void;

/** Called with the keys that were written without changing the tree. Undefined follows a relist, and means any key. */
export type RewriteListener = (keys: readonly string[] | undefined) => void;

/** One key, or all keys under a path. */
export interface KeyRequest {
  readonly path: string;
  readonly isDirectory: boolean;
}

export interface KeySourceOptions {
  /** Load and watch the scopes automatically. Otherwise, call {@link KeySource.refresh} to read them. */
  readonly watch: boolean;
  /** Set if templates add scopes while they render. Even without `watch`, a snapshot then loads what it lacks. */
  readonly infersScopes?: boolean;
}

export interface KeySource {
  /** All keys in the loaded scopes. */
  readonly tree: KeyTree;
  /** Whether the source watches its backend automatically. If not, call {@link refresh} to read it. */
  readonly watching: boolean;
  /** Undefined while no keys are requested. */
  readonly freshness: Freshness | undefined;
  /** The number of keys in the tree that the store has lost in a restore or rebuild. */
  readonly retainedKeys: number;
  /** The services whose expired instances are still in the tree. */
  readonly holds?: readonly HoldStatus[];
  /** A one-sentence explanation of why the keys may be out of date, or undefined if they are current. */
  readonly trouble: string | undefined;
  /** Release state for the configurations among the keys, if this renderer takes part in canaries. */
  readonly releases?: CanaryOverlay | undefined;
  /** Undefined unless the source ignores the deletion of a released prefix. */
  readonly deletedPrefixes?: DeletedPrefixes | undefined;
  onChange(listener: ChangeListener): void;
  /** Implemented by backends that support rollouts, which identify a change by its revisions. */
  onRewrite?(listener: RewriteListener): void;
  /** Returns what {@link tree} would hold if the store had `stored`. Implemented by sources that include the store. */
  withStoredKeys?(stored: KeyTree): KeyTree;
  /** Sets the scopes to load, and the keys to load without their descendants. All other keys may be dropped. */
  setScopes(scopes: Iterable<string>, singleKeys?: readonly string[]): void;
  /** Returns the backend's reason if it refuses the read. Implemented by backends with permissions. */
  findRefusal?(request: KeyRequest, signal: AbortSignal): Promise<Error | undefined>;
  /** Resolves once a scope or single key is loaded, at any revision. */
  load(path: string, signal: AbortSignal): Promise<void>;
  /** Drops the saved instances that no template has requested. Call it once all scopes are known. */
  dropUnrequested?(): void;
  /** Rereads everything. Rejects if the backend is unreachable or its content is invalid. */
  refresh(signal: AbortSignal): Promise<void>;
  /**
   * Returns the current revision of all keys in `scopes`, or undefined while they are not loaded or are at different
   * revisions.
   */
  revisionOf(scopes: readonly string[]): number | undefined;
  /** Calls `use` with the tree as soon as {@link revisionOf} returns a revision. Rejects when `signal` fires. */
  snapshot<T>(scopes: readonly string[], signal: AbortSignal, use: (tree: KeyTree, revision: number) => T): Promise<T>;
  /** Resolves when all background work has finished. */
  close(): Promise<void>;
}

/** Creates a key source for one renderer run. The renderer closes it. */
export type KeySourceFactory = (log: Logger, options: KeySourceOptions) => KeySource;

/** The origin of the renderer's keys: an etcd v3 client, or a factory for any other source. */
export type KeyOrigin = EtcdClient | KeySourceFactory;

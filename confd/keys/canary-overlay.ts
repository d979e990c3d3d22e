/**
 * Connects the renderer to model/releases. While this renderer is a canary, the release's changes overlay the keys that
 * templates see, until the canary ends or a template rejects them.
 */

import type { EtcdClient } from '../../client/kv/api.ts';
import { DENIED_RETRY_MS, rethrowWithDeniedRange } from '../../client/kv/denial.ts';
import type { RequestRange } from '../../client/kv/key.ts';
import { ClientStore } from '../../client/kv/model-store.ts';
import { get } from '../../client/kv/txn.ts';
import type { FreshnessTracker } from '../../client/mirror/freshness.ts';
import { RETRY_MIN_MS, readAndConfirm, waitForChange } from '../../client/mirror/mirror.ts';
import { SkippedKeys } from '../../client/mirror/skipped-keys.ts';
import type { RosterError } from '../../core/errors.ts';
import { type ByteString, byteStringToUtf8, fromByteString, utf8ToByteString } from '../../core/util/bytes.ts';
import { Backoff, waitForAbort } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import { decodeValue } from '../../lib/text/byte-text.ts';
import { type Assignment, assignRelease, loadCanaryChanges } from '../../model/releases/assignment.ts';
import type { CanaryCandidate } from '../../model/releases/canary.ts';
import { CANARY_NAME } from '../../model/releases/key-layout.ts';
import { parseState } from '../../model/releases/state.ts';
import { listRecordRanges, overlapsScope, type RecordListing, readRecords } from './release-records.ts';
import { inScope } from './scope.ts';
import type { ValueOverlay } from './stored-keys.ts';

export interface RendererAssignment extends Assignment {
  /** Includes a trailing slash. */
  readonly prefix: string;
  /** Why this renderer rejected the canary and reverted to the stored values. */
  readonly canaryError?: string;
}

interface AssignmentState extends RendererAssignment {
  /** The records that the assignment was derived from. A rejected canary is retried when they change. */
  readonly source: string;
}

/** The keys that templates see. Implemented by mirror.ts. */
export interface OverlayTarget {
  readonly tracker: FreshnessTracker;
  reach(revision: number, signal: AbortSignal): Promise<void>;
  setOverlay(prefix: string, overlay: ValueOverlay | undefined): void;
}

export class CanaryOverlay {
  readonly #client: EtcdClient;
  readonly #keys: OverlayTarget;
  /** Named after the node, so that all files on that node use the same release. */
  readonly #instance: CanaryCandidate;
  readonly #log: Logger;
  readonly #stopped = new AbortController();
  readonly #listeners = new Set<() => void>();
  readonly #startListeners = new Set<(prefix: string, release: number) => void>();
  readonly #states = new Map<string, AssignmentState>();
  #records: RecordListing['records'] = new Map();
  readonly #skippedKeys = new SkippedKeys(({ key, count }) => {
    this.#log.warn({ key: byteStringToUtf8(key), count }, 'invalid release record skipped');
  });
  #scopes: readonly string[] = [];
  /** Set until the records of the current scopes have been read, or cannot be. */
  #pendingRead: PromiseWithResolvers<void> | undefined;
  #running: Promise<void> | undefined;
  /** Aborts the current watch when the scopes change. */
  #watchController = new AbortController();
  #areAssignmentsKnown = false;
  #canaryRevision = 0;
  #markKnown = () => {};
  #wasDenied = false;
  readonly #deniedBackoff = new Backoff(RETRY_MIN_MS, DENIED_RETRY_MS);
  #ready: Promise<void>;
  readonly #reports: Promise<boolean> | undefined;
  #ignoresReleases = false;

  /** If `reports` resolves with false, nobody could observe a canary here, so the releases are ignored. */
  constructor(
    client: EtcdClient,
    keys: OverlayTarget,
    instance: CanaryCandidate,
    log: Logger,
    reports?: Promise<boolean>,
  ) {
    this.#reports = reports;
    this.#client = client;
    this.#keys = keys;
    this.#instance = instance;
    this.#log = log;
    this.#ready = this.#markUnknown();
  }

  /** Resolves once the assignments are known, or the store has denied access to them. */
  get ready(): Promise<void> {
    return this.#ready;
  }

  get areAssignmentsKnown(): boolean {
    return this.#areAssignmentsKnown;
  }

  /** A revision that includes the records of the active canaries and that the keys have caught up to. */
  get canaryRevision(): number {
    return this.#canaryRevision;
  }

  get assignments(): readonly RendererAssignment[] {
    return [...this.#states.values()];
  }

  /** Whether each of `scopes` is under a prefix that has releases. May wait for the store. */
  async areReleased(scopes: readonly string[]): Promise<boolean> {
    const isReleased = (scope: string): boolean =>
      this.#records.keys().some((name) => name.endsWith('/') && `${scope}/`.startsWith(name));
    if (!scopes.every(isReleased)) await this.#pendingRead?.promise;
    return scopes.every(isReleased);
  }

  onChange(listener: () => void): void {
    this.#listeners.add(listener);
  }

  /** `listener` is called before the templates see a canary's values. */
  onCanaryStart(listener: (prefix: string, release: number) => void): void {
    this.#startListeners.add(listener);
  }

  /** With `awaitsNewScopes`, the assignments are unknown again until the records of the added scopes are read. */
  setScopes(scopes: readonly string[], awaitsNewScopes: boolean): void {
    if (this.#ignoresReleases) return;
    // Without keys, a render must not wait for the store: it may discover its keys, or use saved instances.
    if (this.#reports !== undefined && this.#running === undefined && scopes.length === 0) {
      this.#markKnown();
      return;
    }
    if (this.#running !== undefined && scopes.join('\0') === this.#scopes.join('\0')) return;
    const isNew = (scope: string): boolean => !this.#scopes.some((known) => inScope(known, scope));
    if (awaitsNewScopes && this.#areAssignmentsKnown && scopes.some(isNew)) this.#ready = this.#markUnknown();
    this.#scopes = scopes;
    this.#pendingRead ??= Promise.withResolvers();
    this.#watchController.abort();
    // The renderer may lack permission to read the new records.
    this.#keys.tracker.forget(this);
    this.#running ??= this.#run();
  }

  /** Reverts to the stored values if this renderer is running the canary for `prefix`. */
  rejectCanary(prefix: string, why: string): void {
    const state = this.#states.get(prefix);
    if (state === undefined || !isOverlaid(state)) return;
    this.#states.set(prefix, { ...state, canaryError: why });
    this.#log.warn({ prefix, release: state.canary, why }, 'canary release rejected; using the current values');
    this.#keys.setOverlay(prefix, undefined);
    this.#notify();
  }

  async close(): Promise<void> {
    this.#stopped.abort();
    this.#markKnown();
    await this.#running;
  }

  #markUnknown(): Promise<void> {
    this.#areAssignmentsKnown = false;
    return new Promise((resolve) => {
      this.#markKnown = () => {
        this.#areAssignmentsKnown = true;
        this.#pendingRead?.resolve();
        this.#pendingRead = undefined;
        resolve();
      };
    });
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }

  /** Rereads all records after any change, so that they are always at one revision. */
  async #run(): Promise<void> {
    if (this.#reports !== undefined && !(await Promise.race([this.#reports, waitForAbort(this.#stopped.signal)]))) {
      this.#ignoresReleases = true;
      return this.#markKnown();
    }
    while (!this.#stopped.signal.aborted) {
      this.#watchController = new AbortController();
      const signal = AbortSignal.any([this.#stopped.signal, this.#watchController.signal]);
      const onDenied = (error: RosterError): number => this.#handleDenial(error);
      const options = { signal, tracker: this.#keys.tracker, source: this, onDenied };
      const ranges = listRecordRanges(this.#scopes);
      const lists = await readAndConfirm(options, async () => {
        const { lists: read, records, revision } = await this.#read(ranges, signal);
        this.#records = records;
        await this.#syncOverlays(revision, signal);
        return read;
      });
      if (ranges.length === 0) options.tracker.forget(this);
      if (lists !== undefined) await waitForChange(this.#client, lists, options);
    }
  }

  #read(ranges: readonly RequestRange[], signal: AbortSignal): Promise<RecordListing> {
    const reads = ranges.map((range) => get(range));
    return readRecords(this.#client, ranges, signal).catch((error: unknown) =>
      rethrowWithDeniedRange(error, this.#client, reads, { signal }),
    );
  }

  #handleDenial({ message }: RosterError): number {
    if (!this.#wasDenied) this.#log.info({ error: message }, 'cannot read releases; using the current values');
    this.#wasDenied = true;
    this.#markKnown();
    return this.#deniedBackoff.next();
  }

  /** Updates the keys that templates see to match the records at `revision`. */
  async #syncOverlays(revision: number, signal: AbortSignal): Promise<void> {
    const desired = this.#computeAssignments();
    const changed = [...desired.values()].filter(({ prefix, source }) => this.#states.get(prefix)?.source !== source);
    for (const state of changed) if (state.canary !== undefined) await this.#startCanary(state, state.canary, signal);
    // After an abort, these are the records of earlier scopes.
    if (!signal.aborted) this.#markKnown();
    const removed = [...this.#states.keys()].filter((prefix) => !desired.has(prefix));
    const others = changed.filter(({ canary }) => canary === undefined);
    if (others.length + removed.length > 0) {
      // The keys of a stable release may arrive later than its number.
      await this.#keys.reach(revision, signal);
      for (const prefix of [...removed, ...others.map((state) => state.prefix)]) this.#endCanary(prefix);
      for (const state of others) this.#states.set(state.prefix, state);
    }
    if (changed.length + removed.length > 0) this.#notify();
    if (![...this.#states.values()].some(isOverlaid)) return;
    await this.#keys.reach(revision, signal);
    this.#canaryRevision = revision;
    this.#notify();
  }

  async #startCanary(state: AssignmentState, release: number, signal: AbortSignal): Promise<void> {
    const { prefix } = state;
    const loaded = await loadCanaryChanges(
      new ClientStore(this.#client, { signal }),
      utf8ToByteString(prefix),
      release,
    );
    if ('why' in loaded) {
      this.#log.warn({ prefix, release, why: loaded.why }, 'cannot read the canary release; using the current values');
      this.#endCanary(prefix);
      this.#states.set(prefix, { ...state, canaryError: loaded.why });
      return;
    }
    const last = this.#states.get(prefix);
    const isRunning = last !== undefined && isOverlaid(last) && last.canary === release;
    if (!isRunning) for (const listener of this.#startListeners) listener(prefix, release);
    this.#states.set(prefix, state);
    this.#log.info({ prefix, release }, 'running a canary release');
    const toText = (bytes: ByteString | undefined) =>
      bytes === undefined ? undefined : decodeValue(fromByteString(bytes));
    const changes = Array.from(loaded, ([key, { before, value }]) => {
      return [byteStringToUtf8(key), { before: toText(before), value: toText(value) }] as const;
    });
    this.#keys.setOverlay(prefix, new Map(changes));
  }

  #endCanary(prefix: string): void {
    const state = this.#states.get(prefix);
    this.#states.delete(prefix);
    if (state !== undefined && isOverlaid(state)) this.#keys.setOverlay(prefix, undefined);
  }

  #computeAssignments(): Map<string, AssignmentState> {
    const states = new Map<string, AssignmentState>();
    const invalid = new Set<ByteString>();
    for (const [prefix, record] of this.#records) {
      if (!prefix.endsWith('/') || !this.#scopes.some((scope) => overlapsScope(prefix, scope))) continue;
      const canary = this.#records.get(prefix + CANARY_NAME);
      const { state, invalidKeys } = parseState(utf8ToByteString(prefix), record, canary);
      for (const key of invalidKeys) invalid.add(key);
      const assignment = assignRelease(state, this.#instance);
      states.set(prefix, { ...assignment, prefix, source: assignment.canary === undefined ? record : record + canary });
    }
    this.#skippedKeys.replace(invalid, 'not a valid release record');
    return states;
  }
}

const isOverlaid = ({ canary, canaryError }: AssignmentState): boolean =>
  canary !== undefined && canaryError === undefined;

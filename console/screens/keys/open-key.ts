/** View model for the open key: its current value, its earlier versions with their authors, and the user's draft. */
import { computed, signal } from '@preact/signals';
import { type RecordedChange, readChanges } from '../../fleet/changes.ts';
import type { Bytes } from '../../store/bytes.ts';
import { drafts, type EditorDraft, setDraft } from '../../store/drafts.ts';
import { type Pair, readKey } from '../../store/keys.ts';
import { type PairChange, watch } from '../../store/live.ts';
import { ResponseError } from '../../store/session.ts';

export interface KeyVersion {
  readonly change: RecordedChange;
  /** Undefined if the change deleted the key or the value is no longer available. */
  readonly pair: Pair | undefined;
}

/** Versions per page, and the value byte budget that shrinks the page for large values. */
const PAGE_SIZE = 20;
const PAGE_BYTES = 2_000_000;

export class OpenKey {
  readonly key: Bytes;
  /** Undefined if the key does not exist. */
  readonly pair = signal<Pair | undefined>(undefined);
  readonly state = signal<'reading' | 'ready' | 'failed'>('reading');
  readonly error = signal<unknown>(undefined);
  /** Newest first. */
  readonly versions = signal<readonly KeyVersion[]>([]);
  /**
   * State of the end of the history: more pages exist, a page is loading, the first version was reached, or older
   * versions were compacted.
   */
  readonly end = signal<'more' | 'busy' | 'first' | 'compacted'>('busy');
  readonly draft = computed(() => drafts.value.get(this.key));
  #cursor = '';
  /** The revision of the last refresh, which the watch may not have reached. */
  #readRevision = 0;

  constructor(key: Bytes) {
    this.key = key;
  }

  setDraft(draft: EditorDraft | undefined): void {
    setDraft(this.key, draft);
  }

  /** Reads the key ahead of the watch. A change that arrives in the meantime takes precedence. */
  async refresh(): Promise<void> {
    const known = this.pair.value;
    const { pair, revision } = await readKey(this.key);
    if (this.pair.value !== known) return;
    this.#readRevision = revision;
    if (pair?.modRevision !== known?.modRevision) this.pair.value = pair;
  }

  /** Reads the key and watches it. Returns a function that stops the watch. */
  start(): () => void {
    let stopped = false;
    let stop = () => {};
    const { key } = this;
    const fail = (error: unknown) => {
      if (stopped) return;
      this.error.value = error;
      this.state.value = 'failed';
    };
    const read = async () => {
      const { pair, revision } = await readKey(key);
      if (stopped) return;
      this.pair.value = pair;
      this.state.value = 'ready';
      stop = watch({
        key,
        from: revision + 1,
        onChanges: (changes) => this.#applyChanges(changes),
        onRefused: (reason) => fail(new ResponseError(403, { error: reason })),
      });
      await this.loadOlderVersions();
    };
    read().catch(fail);
    return () => {
      stopped = true;
      stop();
    };
  }

  /** Applies the changes immediately, then fetches their authors. */
  #applyChanges(events: readonly PairChange[]): void {
    const last = events.at(-1)!;
    if (last.pair.modRevision > this.#readRevision) this.pair.value = last.type === 'put' ? last.pair : undefined;
    const pairs = new Map(events.map(({ type, pair }) => [pair.modRevision, type === 'put' ? pair : undefined]));
    const from = events[0]!.pair.modRevision;
    void readChanges(this.key, { limit: events.length, from }, true).then(
      ({ changes }) => {
        const known = new Set(this.versions.value.map(({ change }) => change.revision));
        const added = changes
          .filter(({ revision }) => pairs.has(revision) && !known.has(revision))
          .map((change) => ({ change, pair: pairs.get(change.revision) }));
        this.versions.value = [...added, ...this.versions.value].sort((a, b) => b.change.revision - a.change.revision);
      },
      // The value is already displayed; its author will load on the next visit.
      () => {},
    );
  }

  async loadOlderVersions(): Promise<void> {
    this.end.value = 'busy';
    const size = this.pair.value?.value.length ?? 0;
    const limit = Math.max(2, Math.min(PAGE_SIZE, Math.floor(PAGE_BYTES / (size + 1))));
    const { changes, next } = await readChanges(this.key, { limit, cursor: this.#cursor }, true);
    this.#cursor = next;
    const loaded = this.versions.value;
    const newer = [loaded.at(-1)?.change, ...changes];
    const pairs = await Promise.all(changes.map((change, i) => this.#readVersion(change, newer[i])));
    const known = new Set(loaded.map(({ change }) => change.revision));
    const older = changes
      .map((change, i) => ({ change, pair: pairs[i] }))
      .filter(({ change }) => !known.has(change.revision));
    this.versions.value = [...this.versions.value, ...older];
    if (next !== '') this.end.value = 'more';
    else this.end.value = this.versions.value.at(-1)?.change.created === false ? 'compacted' : 'first';
  }

  /** A value stays readable up to the revision before the next change, even if its own revision has been compacted. */
  async #readVersion({ type, revision }: RecordedChange, newer: RecordedChange | undefined): Promise<Pair | undefined> {
    if (type === 'delete') return undefined;
    if (this.pair.value?.modRevision === revision) return this.pair.value;
    const at = newer === undefined ? revision : newer.revision - 1;
    return readKey(this.key, at).then(
      ({ pair }) => pair,
      () => undefined,
    );
  }
}

/**
 * Returns the version that a read at `revision` would see (0 means latest), or undefined if it has not been loaded yet.
 */
export function findVersionAt({ versions }: OpenKey, revision: number): KeyVersion | undefined {
  return versions.value.find(({ change }) => revision === 0 || change.revision <= revision);
}

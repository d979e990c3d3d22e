/** Mirrors the hold markers and overrides of services for which the reader has seen leased keys. */
import type { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType } from '../../core/wire/messages.ts';
import type { CatalogState, LostMarker } from '../../model/holds/catalog-state.ts';
import { ALL_SERVICES, formatRange, RECORD_PREFIXES, type RecordRange } from '../../model/holds/hold-records.ts';
import { RESET_WINDOW_MS } from '../../model/holds/marker-horizon.ts';
import { HOLD_MS_MAX, WRITERS_PREFIX } from '../../model/services/hold-marker.ts';
import { DENIED_RETRY_MS } from '../kv/denial.ts';
import { prefixRange, textOf } from '../kv/key.ts';
import type { FreshnessTracker } from '../mirror/freshness.ts';
import { type MirrorClient, mirror } from '../mirror/mirror.ts';
import { followLostMarkers } from './lost-markers.ts';

/** Above this many services, the entire prefixes are mirrored instead. */
export const SEPARATE_SERVICES_MAX = 16;

/** Permissions are granted one at a time, so saved holds survive the first denial for this long. */
const GRANT_GRACE_MS = 5_000;

export interface RecordMirrorParts {
  readonly client: MirrorClient;
  readonly state: CatalogState;
  readonly tracker: FreshnessTracker;
  onChange(): void;
  onDenied(prefix: string): void;
}

export class RecordMirrors {
  readonly #parts: RecordMirrorParts;
  readonly #followed = new Map<string, AbortController>();
  #resetUntilMs = Number.NEGATIVE_INFINITY;
  #resumedFromMs: number | undefined;
  #isClosed = false;

  constructor(parts: RecordMirrorParts) {
    this.#parts = parts;
  }

  follow(names: Iterable<string>): void {
    if (this.#isClosed || this.#followed.has(ALL_SERVICES)) return;
    let added = [...names].filter((name) => !this.#followed.has(name));
    if (this.#followed.size + added.length > SEPARATE_SERVICES_MAX) {
      for (const stop of this.#followed.values()) stop.abort();
      added = [ALL_SERVICES];
    }
    for (const name of added) {
      const stop = new AbortController();
      this.#followed.set(name, stop);
      for (const prefix of RECORD_PREFIXES) void this.#run({ prefix, name }, stop.signal);
    }
  }

  /** Records that the reader started from saved markers, which the store last confirmed at `confirmedMs`. */
  resumeFrom(confirmedMs: number): void {
    this.#resumedFromMs = confirmedMs;
  }

  noteReset(): void {
    this.#resetUntilMs = performance.now() + RESET_WINDOW_MS;
  }

  close(): void {
    this.#isClosed = true;
    for (const stop of this.#followed.values()) stop.abort();
  }

  async #run(range: RecordRange, signal: AbortSignal): Promise<void> {
    const { client, state, tracker, onChange, onDenied } = this.#parts;
    let hasGrace = this.#resumedFromMs !== undefined;
    const deny = (): number => {
      onDenied(range.prefix);
      if (hasGrace) {
        hasGrace = false;
        state.records.deny(range);
        return GRANT_GRACE_MS;
      }
      state.suspendHolds(range);
      onChange();
      return DENIED_RETRY_MS;
    };
    const onError = ({ code }: RosterError): void => {
      if (code === 'PermissionDenied') state.records.deny(range);
    };
    let confirmedMs = this.#resumedFromMs ?? Date.now();
    let gapMs = 0;
    let search = new AbortController();
    const onConfirmed = (): void => {
      gapMs = Date.now() - confirmedMs;
      confirmedMs += gapMs;
      state.records.confirm(range);
    };
    const options = { signal, tracker, source: range, onDenied: deny, onError, onConfirmed };
    for await (const update of mirror(client, prefixRange(formatRange(range)), options)) {
      if (signal.aborted) break;
      if (update.kind === 'progress') continue;
      if (update.kind === 'list') {
        const pairs = update.kvs.map(({ key, value }) => [byteStringToUtf8(key), textOf(value)] as const);
        const lost = state.replaceRecords(range, pairs);
        const isReset = update.cause === 'reset' || performance.now() < this.#resetUntilMs;
        search.abort();
        search = new AbortController();
        // After a gap this long, the record of a writer that shut down cleanly may have expired.
        if (gapMs >= HOLD_MS_MAX && !isReset) for (const each of lost) state.retract(each);
        else void this.#follow(lost, search.signal);
        this.#resumedFromMs = undefined;
      } else {
        for (const { type, kv } of update.events) {
          const value = type === EventType.values.DELETE ? undefined : textOf(kv.value);
          state.setRecord(range.prefix, byteStringToUtf8(kv.key), value);
        }
      }
      onChange();
    }
    search.abort();
    tracker.forget(range);
  }

  #follow(lost: readonly LostMarker[], signal: AbortSignal): Promise<void> {
    const { client, state, tracker, onChange } = this.#parts;
    const onDeleted = (markers: readonly LostMarker[]): void => {
      for (const each of markers) state.retract(each);
      onChange();
    };
    const onDenied = (): number => {
      this.#parts.onDenied(WRITERS_PREFIX);
      onDeleted(lost);
      return DENIED_RETRY_MS;
    };
    return followLostMarkers(lost, { client, tracker, signal, onDeleted, onDenied });
  }
}

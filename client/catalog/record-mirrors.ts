/** Mirrors the hold markers and overrides of services for which the reader has seen leased keys. */
import type { RosterError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { EventType } from '../../core/wire/messages.ts';
import type { CatalogState, LostMarker } from '../../model/holds/catalog-state.ts';
import { ALL_SERVICES, formatRange, RECORD_PREFIXES, type RecordRange } from '../../model/holds/hold-records.ts';
import { RESET_WINDOW_MS } from '../../model/holds/marker-horizon.ts';
import { HOLD_MS_MAX, WRITERS_PREFIX } from '../../model/services/hold-marker.ts';
import { DENIED_RETRY_MS } from '../kv/denial.ts';
import { decodeText, prefixRange } from '../kv/key.ts';
import type { FreshnessTracker } from '../mirror/freshness.ts';
import { type MirrorClient, mirror } from '../mirror/mirror.ts';
import { watchLostMarkers } from './lost-markers.ts';

/** Above this many services, the entire prefixes are mirrored instead. */
export const SEPARATE_SERVICES_MAX = 16;

/** Permissions are granted one at a time, so saved holds survive the first denial for this long. */
const GRANT_GRACE_MS = 5_000;

export interface RecordMirrorDeps {
  readonly client: MirrorClient;
  readonly state: CatalogState;
  readonly tracker: FreshnessTracker;
  onChange(): void;
  onDenied(prefix: string): void;
}

export class RecordMirrors {
  readonly #deps: RecordMirrorDeps;
  readonly #watchControllers = new Map<string, AbortController>();
  #resetUntilMs = Number.NEGATIVE_INFINITY;
  #resumedFromMs: number | undefined;
  #isClosed = false;

  constructor(deps: RecordMirrorDeps) {
    this.#deps = deps;
  }

  watch(names: Iterable<string>): void {
    if (this.#isClosed || this.#watchControllers.has(ALL_SERVICES)) return;
    let added = [...names].filter((name) => !this.#watchControllers.has(name));
    if (this.#watchControllers.size + added.length > SEPARATE_SERVICES_MAX) {
      for (const stop of this.#watchControllers.values()) stop.abort();
      added = [ALL_SERVICES];
    }
    for (const name of added) {
      const stop = new AbortController();
      this.#watchControllers.set(name, stop);
      for (const prefix of RECORD_PREFIXES) void this.#run({ prefix, name }, stop.signal);
    }
  }

  /** Records that the reader started from saved markers, which the store last confirmed at `confirmedMs`. */
  resumeFrom(confirmedMs: number): void {
    this.#resumedFromMs = confirmedMs;
  }

  recordReset(): void {
    this.#resetUntilMs = performance.now() + RESET_WINDOW_MS;
  }

  close(): void {
    this.#isClosed = true;
    for (const stop of this.#watchControllers.values()) stop.abort();
  }

  async #run(range: RecordRange, signal: AbortSignal): Promise<void> {
    const { client, state, tracker, onChange, onDenied } = this.#deps;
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
        const pairs = update.kvs.map(({ key, value }) => [byteStringToUtf8(key), decodeText(value)] as const);
        const lost = state.replaceRecords(range, pairs);
        const isReset = update.cause === 'reset' || performance.now() < this.#resetUntilMs;
        search.abort();
        search = new AbortController();
        // After a gap this long, the record of a writer that shut down cleanly may have expired.
        if (gapMs >= HOLD_MS_MAX && !isReset) for (const marker of lost) state.retractMarker(marker);
        else void this.#watchLostMarkers(lost, isReset, search.signal);
        this.#resumedFromMs = undefined;
      } else {
        for (const { type, kv } of update.events) {
          const value = type === EventType.values.DELETE ? undefined : decodeText(kv.value);
          state.setRecord(range.prefix, byteStringToUtf8(kv.key), value);
        }
      }
      onChange();
    }
    search.abort();
    tracker.forget(range);
  }

  #watchLostMarkers(lost: readonly LostMarker[], isReset: boolean, signal: AbortSignal): Promise<void> {
    const { client, state, tracker, onChange } = this.#deps;
    const onDeleted = (markers: readonly LostMarker[]): void => {
      for (const marker of markers) state.retractMarker(marker);
      onChange();
    };
    const onDenied = (): number => {
      this.#deps.onDenied(WRITERS_PREFIX);
      onDeleted(lost);
      return DENIED_RETRY_MS;
    };
    return watchLostMarkers(lost, { client, tracker, signal, isReset, onDeleted, onDenied });
  }
}

/** A local copy of all keys under a set of prefixes, read once and then kept up to date by watches. */
import { batch, signal, untracked } from '@preact/signals';
import { type Bytes, prefixEnd } from './bytes.ts';
import { type Pair, readAll } from './keys.ts';
import { type PairChange, watch } from './live.ts';
import { listReadablePrefixes } from './permissions.ts';
import { ResponseError } from './session.ts';

const RETRY_MS = 4000;

/**
 * Rebuilding the model is slow for a large fleet, so changes wait until the page has been idle for this multiple of the
 * rebuild time.
 */
const IDLE_FACTOR = 4;
/** An update that takes less than this does not delay the next one. */
const SLOW_UPDATE_MS = 20;

let queue: (() => void)[] = [];
let idleUntil = 0;

/** All mirrors share one queue, which preserves the arrival order of their changes. */
function schedule(update: () => void): void {
  if (queue.push(update) > 1) return;
  const delayMs = idleUntil - performance.now();
  if (delayMs > 0) setTimeout(flush, delayMs);
  else queueMicrotask(flush);
}

function flush(): void {
  const [updates, start] = [queue, performance.now()];
  queue = [];
  batch(() => {
    for (const update of updates) update();
  });
  const end = performance.now();
  if (end - start > SLOW_UPDATE_MS) idleUntil = end + IDLE_FACTOR * (end - start);
}

export class PairMirror {
  readonly pairs = signal<ReadonlyMap<Bytes, Pair>>(new Map());
  readonly state = signal<'reading' | 'ready' | 'failed'>('reading');
  readonly error = signal<unknown>(undefined);
  /** The readable prefixes, if they cover only part of the requested prefixes. */
  readonly #readablePrefixes = signal<readonly Bytes[] | undefined>(undefined);
  /** Keys per request. */
  readonly #pageSize: number;

  constructor(pageSize: number) {
    this.#pageSize = pageSize;
  }

  get isDenied(): boolean {
    const { value } = this.error;
    return this.state.value === 'failed' && value instanceof ResponseError && value.status === 403;
  }

  get isPartial(): boolean {
    return this.#readablePrefixes.value !== undefined;
  }

  /**
   * Whether the user's permissions allow mirroring every key under `prefix`, which must be within the requested
   * prefixes.
   */
  covers(prefix: Bytes): boolean {
    return !this.isDenied && (this.#readablePrefixes.value?.some((part) => prefix.startsWith(part)) ?? true);
  }

  /**
   * Like {@link watchPrefixes}, but limited to the readable part of the prefixes. Access is denied only if nothing is
   * readable.
   */
  watchReadable(prefixes: readonly Bytes[], onChanges?: (changes: readonly PairChange[]) => void): () => void {
    const parts = untracked(() => prefixes.flatMap(listReadablePrefixes));
    const isPartial = parts.length > 0 && prefixes.some((prefix) => !parts.includes(prefix));
    this.#readablePrefixes.value = isPartial ? parts : undefined;
    return this.watchPrefixes(isPartial ? parts : prefixes, onChanges);
  }

  /**
   * Watches the prefixes until the returned function is called. `onChanges` runs before the changes are applied to
   * `pairs`.
   */
  watchPrefixes(prefixes: readonly Bytes[], onChanges?: (changes: readonly PairChange[]) => void): () => void {
    let stopped = false;
    let stops: (() => void)[] = [];
    let pending: PairChange[] = [];
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stop = () => {
      clearTimeout(timer);
      for (const stopWatch of stops) stopWatch();
      stops = [];
      pending = [];
    };
    const apply = () => {
      const changes = pending;
      pending = [];
      if (changes.length === 0) return;
      onChanges?.(changes);
      this.#applyChanges(changes);
    };
    const fail = (error: unknown) => {
      if (stopped) return;
      stop();
      this.error.value = error;
      this.state.value = 'failed';
      if (!this.isDenied) timer = setTimeout(() => void begin(), RETRY_MS);
    };
    const begin = async () => {
      stop();
      try {
        const ranges = await Promise.all(prefixes.map((prefix) => readAll(prefix, this.#pageSize, { local: true })));
        if (stopped) return;
        this.pairs.value = new Map(ranges.flatMap(({ pairs }) => pairs).map((pair) => [pair.key, pair]));
        this.state.value = 'ready';
        stops = prefixes.map((key, i) =>
          watch({
            key,
            end: prefixEnd(key),
            from: ranges[i]!.revision + 1,
            previous: true,
            onChanges: (changes) => {
              pending = pending.concat(changes);
              schedule(apply);
            },
            // Changes were missed, so reload everything.
            onCompacted: () => void begin(),
            onRefused: (reason) => fail(new ResponseError(403, { error: reason })),
          }),
        );
      } catch (error) {
        fail(error);
      }
    };
    void begin();
    return () => {
      stopped = true;
      stop();
    };
  }

  #applyChanges(changes: readonly PairChange[]): void {
    const next = new Map(this.pairs.value);
    for (const { type, pair } of changes) {
      if (type === 'put') next.set(pair.key, pair);
      else next.delete(pair.key);
    }
    this.pairs.value = next;
  }
}

/** Looks up the time and author of the changes on screen. Requests are batched and cover only rendered rows. */
import { signal } from '@preact/signals';
import type { Pair } from '../../store/keys.ts';
import { rpc } from '../../store/session.ts';

interface Authorship {
  /** Unix time in milliseconds. */
  readonly time: number;
  /** Empty if the client gave no name. */
  readonly name: string;
}

/** Delay before a lookup. On a busy store, most rows are off screen by then. */
const LOOKUP_DELAY_MS = 300;
/** Only this many of the most recently queued lookups are sent. */
const BATCH_MAX = 100;
const CACHE_MAX = 10_000;

const toCacheKey = ({ key, modRevision }: Pair) => `${modRevision} ${key}`;

export const authorCache = signal<ReadonlyMap<string, Authorship>>(new Map());
export const getAuthorship = (pair: Pair): Authorship | undefined => authorCache.value.get(toCacheKey(pair));

let queue: Pair[] = [];
let timer: ReturnType<typeof setTimeout> | undefined;

export function queueAuthorLookup(pair: Pair): void {
  if (authorCache.peek().has(toCacheKey(pair))) return;
  queue.push(pair);
  if (timer === undefined) timer = setTimeout(() => void fetchAuthors(), LOOKUP_DELAY_MS);
}

async function fetchAuthors(): Promise<void> {
  const batch = queue.slice(-BATCH_MAX);
  [queue, timer] = [[], undefined];
  const changes = batch.map(({ key, modRevision }) => ({ key: btoa(key), revision: String(modRevision) }));
  try {
    const response = await rpc<{ authors?: readonly { time_ms?: string; name?: string }[] }>('history/authors', {
      changes,
    });
    const found = batch.flatMap((pair, i) => {
      const { time_ms: ms = '0', name = '' } = response.authors?.[i] ?? {};
      return ms === '0' ? [] : [[toCacheKey(pair), { time: Number(ms), name }] as const];
    });
    authorCache.value = new Map([...[...authorCache.value].slice(-CACHE_MAX), ...found]);
  } catch {
    // The rows are shown without authors.
  }
}

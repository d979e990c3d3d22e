/** Looks up the time and author of the changes on screen. Requests are batched and cover only rendered rows. */
import { signal } from '@preact/signals';
import type { Pair } from '../../store/keys.ts';
import { rpc } from '../../store/session.ts';

export interface Made {
  /** Unix time in milliseconds. */
  readonly time: number;
  /** Empty if the client gave no name. */
  readonly name: string;
}

/** Delay before a lookup. On a busy store, most rows are off screen by then. */
const ASK_MS = 300;
/** Only this many of the most recently queued lookups are sent. */
const ASKED_MAX = 100;
const KNOWN_MAX = 10_000;

const nameOf = ({ key, modRevision }: Pair) => `${modRevision} ${key}`;

export const known = signal<ReadonlyMap<string, Made>>(new Map());
export const madeBy = (pair: Pair): Made | undefined => known.value.get(nameOf(pair));

let waiting: Pair[] = [];
let timer: ReturnType<typeof setTimeout> | undefined;

export function askFor(pair: Pair): void {
  if (known.peek().has(nameOf(pair))) return;
  waiting.push(pair);
  if (timer === undefined) timer = setTimeout(() => void ask(), ASK_MS);
}

async function ask(): Promise<void> {
  const asked = waiting.slice(-ASKED_MAX);
  [waiting, timer] = [[], undefined];
  const changes = asked.map(({ key, modRevision }) => ({ key: btoa(key), revision: String(modRevision) }));
  try {
    const answer = await rpc<{ authors?: readonly { time_ms?: string; name?: string }[] }>('history/authors', {
      changes,
    });
    const found = asked.flatMap((pair, i) => {
      const { time_ms: ms = '0', name = '' } = answer.authors?.[i] ?? {};
      return ms === '0' ? [] : [[nameOf(pair), { time: Number(ms), name }] as const];
    });
    known.value = new Map([...[...known.value].slice(-KNOWN_MAX), ...found]);
  } catch {
    // The rows are shown without authors.
  }
}

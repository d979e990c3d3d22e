/** The releases of one configuration: who published each, when and why, and their values. */
import { releaseKey } from '../../model/releases/publication.ts';
import { RELEASES_PREFIX, type ReleaseRecord, readRelease } from '../../model/releases/release.ts';
import { authorsOf } from '../store/author.ts';
import { type Bytes, toText } from '../store/bytes.ts';
import { type Pair, pairOf, readPrefix, type WirePair } from '../store/keys.ts';
import { rpc } from '../store/session.ts';

export interface PastRelease {
  readonly number: number;
  readonly record: ReleaseRecord;
  /** By `Date.now()`. */
  readonly time: number;
  /** '': nobody gave a name. */
  readonly by: string;
}

/** Releases that one request reads, because each can have half a megabyte. */
const PAGE = 8;

/** Reads the releases with these numbers; those that are not kept are left out. */
export async function readReleases(prefix: Bytes, numbers: readonly number[]): Promise<PastRelease[]> {
  const success = numbers.map((number) => ({ request_range: { key: btoa(releaseKey(prefix, number)) } }));
  const { responses = [] } = await rpc<{
    responses?: readonly { response_range?: { kvs?: readonly WirePair[] } }[];
  }>('kv/txn', { success });
  const found = responses.flatMap(({ response_range: range }, i) => {
    const pair = range?.kvs?.[0] === undefined ? undefined : pairOf(range.kvs[0]);
    const record = pair === undefined ? undefined : readRelease(toText(pair.value) ?? '');
    return pair === undefined || record === undefined ? [] : [{ number: numbers[i]!, pair, record }];
  });
  const authors = await authorsOf(found.map(({ pair }) => firstOf(pair)));
  return found.map(({ number, record }, i) => {
    const { time, name } = authors[i] ?? {};
    return { number, record, time: time?.getTime() ?? Date.parse(record.at), by: name || record.by };
  });
}

/** The end of a trial writes the record again, perhaps by somebody else. */
const firstOf = (pair: Pair): Pair => ({ ...pair, modRevision: pair.createRevision });

/** The numbers of the releases that are kept, the latest first. */
async function numbersOf(prefix: Bytes): Promise<number[]> {
  const start = RELEASES_PREFIX + prefix;
  const { pairs } = await readPrefix(start, { keys_only: true });
  return pairs
    .map(({ key }) => key.slice(start.length))
    .filter((name) => /^[1-9]\d*$/.test(name))
    .map(Number)
    .sort((a, b) => b - a);
}

/** Hands over the latest first, a few at a time, until all are read or `isOver`. */
export async function readAllReleases(
  prefix: Bytes,
  onRead: (some: readonly PastRelease[]) => void,
  isOver: () => boolean,
): Promise<void> {
  const numbers = await numbersOf(prefix);
  for (let at = 0; at < numbers.length; at += PAGE) {
    const some = await readReleases(prefix, numbers.slice(at, at + PAGE));
    if (isOver()) return;
    onRead(some);
  }
}

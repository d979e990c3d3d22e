/** Tracks who set each override's state or, if it has none, its weight. Only the Services screen shows this. */
import { effect, signal } from '@preact/signals';
import { findStateRevision } from '../../model/fleet/state-change.ts';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { type ChangeAuthor, readChangeAuthors } from './author.ts';
import { type Bytes, toText } from './bytes.ts';
import { type Pair, readKey } from './keys.ts';
import { mirror } from './overrides.ts';

/** Maximum number of authors per request. */
const AUTHORS_MAX = 1000;

/** Authors known to the store, keyed by `<name>/<id>`. */
export const overrideAuthors = signal<ReadonlyMap<string, ChangeAuthor>>(new Map());

/** Keeps {@link overrideAuthors} current until the returned function is called. */
export const watchOverrideAuthors = (): (() => void) => effect(() => void readAuthors(mirror.pairs.value));

const revisionCache = new WeakMap<Pair, Promise<number | undefined>>();

function findRevision(pair: Pair): Promise<number | undefined> {
  const readAt = (revision: number) =>
    readKey(pair.key, revision).then(
      (found) => found.pair,
      () => undefined,
    );
  const revision = revisionCache.get(pair) ?? findStateRevision(pair, readAt);
  revisionCache.set(pair, revision);
  return revision;
}

async function readAuthors(stored: ReadonlyMap<Bytes, Pair>): Promise<void> {
  const pairs: Pick<Pair, 'key' | 'modRevision'>[] = [];
  for (const pair of [...stored.values()].slice(0, AUTHORS_MAX)) {
    const modRevision = await findRevision(pair);
    if (modRevision !== undefined) pairs.push({ key: pair.key, modRevision });
  }
  const authors = pairs.length === 0 ? [] : await readChangeAuthors(pairs).catch(() => []);
  // Responses can arrive out of order, so ignore stale ones.
  if (mirror.pairs.peek() !== stored) return;
  const known = pairs.flatMap((pair, i): [string, ChangeAuthor][] => {
    const [name, author] = [toText(pair.key.slice(OVERRIDES_PREFIX.length)), authors[i]];
    return name === undefined || author === undefined ? [] : [[name, author]];
  });
  overrideAuthors.value = new Map(known);
}

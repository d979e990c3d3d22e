/** Who wrote each override. Only the Services screen shows it. */
import { effect, signal } from '@preact/signals';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { type Author, authorsOf } from './author.ts';
import { type Bytes, toText } from './bytes.ts';
import type { Pair } from './keys.ts';
import { mirror } from './overrides.ts';

/** Limit on the authors that one request returns. */
const AUTHORS_MAX = 1000;

/** By `<name>/<id>`, as far as the store knows. */
export const overrideAuthors = signal<ReadonlyMap<string, Author>>(new Map());

/** Keeps {@link overrideAuthors} current until the returned function is called. */
export const watchOverrideAuthors = (): (() => void) => effect(() => void readAuthors(mirror.pairs.value));

async function readAuthors(stored: ReadonlyMap<Bytes, Pair>): Promise<void> {
  const pairs = [...stored.values()].slice(0, AUTHORS_MAX);
  const authors = pairs.length === 0 ? [] : await authorsOf(pairs).catch(() => []);
  // The answer to an earlier question can come later.
  if (mirror.pairs.peek() !== stored) return;
  const known = pairs.flatMap((pair, i): [string, Author][] => {
    const [name, author] = [toText(pair.key.slice(OVERRIDES_PREFIX.length)), authors[i]];
    return name === undefined || author === undefined ? [] : [[name, author]];
  });
  overrideAuthors.value = new Map(known);
}

/** What operators have decided for single instances. The registrator follows these keys, wherever the instance runs. */
import { effect, signal } from '@preact/signals';
import { OVERRIDES_PREFIX } from '../../model/services/override.ts';
import { type Author, authorsOf } from './author.ts';
import { type Bytes, fromText, toText } from './bytes.ts';
import type { Pair } from './keys.ts';
import { Mirror } from './mirror.ts';
import { shared } from './shared.ts';

export type Decision = 'draining' | 'maintenance';

/** What is decided for an instance. Undefined: what its agent says holds. */
export interface Fields {
  readonly state?: Decision | undefined;
  readonly weight?: number | undefined;
}

/** Pairs that one request reads. */
const PAGE = 1000;
const ROOT = fromText(OVERRIDES_PREFIX);

export const mirror = new Mirror(PAGE);
/** Who has made each decision, by `<name>/<id>`, as far as the store knows. */
export const deciders = signal<ReadonlyMap<string, Author>>(new Map());

export const followOverrides = shared(() => {
  const stops = [mirror.follow([ROOT]), effect(() => void readDeciders(mirror.pairs.value))];
  return () => {
    for (const stop of stops) stop();
  };
});

async function readDeciders(stored: ReadonlyMap<Bytes, Pair>): Promise<void> {
  const pairs = [...stored.values()].slice(0, PAGE);
  const authors = pairs.length === 0 ? [] : await authorsOf(pairs).catch(() => []);
  // The answer to an earlier question can come later.
  if (mirror.pairs.peek() !== stored) return;
  const known = pairs.flatMap((pair, i): [string, Author][] => {
    const [name, author] = [toText(pair.key.slice(ROOT.length)), authors[i]];
    return name === undefined || author === undefined ? [] : [[name, author]];
  });
  deciders.value = new Map(known);
}

/** Undefined: the instance stays in use, perhaps with another weight. */
export function decisionOf(pair: Pair): Decision | undefined {
  return fieldsIn(pair.value).state;
}

/** Reads the value of an override. Agents ignore one that has another form. */
export function fieldsIn(value: Bytes | undefined): Fields {
  const { state, weight } = objectIn(value);
  return {
    state: state === 'draining' || state === 'maintenance' ? state : undefined,
    weight: typeof weight === 'number' ? weight : undefined,
  };
}

export function objectIn(value: Bytes | undefined): Readonly<Record<string, unknown>> {
  try {
    const found: unknown = JSON.parse(toText(value ?? '') ?? '');
    return typeof found === 'object' && found !== null && !Array.isArray(found) ? { ...found } : {};
  } catch {
    return {};
  }
}

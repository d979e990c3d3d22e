/**
 * The services with their instances, from all layouts that the registrator writes (docs/registrator.md). A change makes
 * only the services anew that it concerns. Remembers for ten minutes what came and went.
 */
import { computed, effect, signal, untracked } from '@preact/signals';
import { InvalidRecord } from '../../model/invalid-record.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { FAILURES_PREFIX, readFailure } from '../../model/services/failure.ts';
import { DEFAULT_PREFIXES, readInstance } from '../../model/services/layout.ts';
import { OVERRIDES_PREFIX, readOverride } from '../../model/services/override.ts';
import { setting } from '../parts/settings.ts';
import { fromText, toLossyText } from '../store/bytes.ts';
import type { Pair } from '../store/keys.ts';
import type { Change } from '../store/live.ts';
import { Mirror } from '../store/mirror.ts';
import { followOverrides, mirror as overrides } from '../store/overrides.ts';
import { shared } from '../store/shared.ts';
import { buildInstance, type Instance, type Part } from './instance.ts';
import { failures, followRecords, placeOf } from './records.ts';

export type { Instance, State } from './instance.ts';

export interface Service {
  readonly name: string;
  readonly instances: readonly Instance[];
  readonly tags: readonly string[];
  /** When the last instance went; undefined: there are some, or it was before the console was opened. */
  readonly goneAt: number | undefined;
}

/** An instance flaps if it comes and goes this often within {@link WINDOW_MS}. */
const FLAPS_MIN = 4;
const WINDOW_MS = 10 * 60_000;
/** Interval at which old changes are forgotten. */
const FORGET_MS = 30_000;
/** Pairs that one request reads. */
const PAGE = 1000;

const saved = setting('services');
/** Below them, the registrator writes `<name>/<id>`. */
export const prefixes = signal<readonly string[]>(saved.read()?.split(' ') ?? Object.values(DEFAULT_PREFIXES));
export const mirror = new Mirror(PAGE);

export function setPrefixes(text: string): void {
  const next = text.split(/[\s,]+/).filter((prefix) => prefix !== '');
  if (next.length === 0) return;
  saved.write(next.join(' '));
  prefixes.value = next;
}

export const roots = computed(() => prefixes.value.map((prefix) => fromText(`${prefix.replace(/\/+$/, '')}/`)));

/** Follows the services until the returned function is called. */
export const followServices = shared(() => {
  let stop = () => {};
  const stopPrefixes = effect(() => {
    const { value } = roots;
    stop();
    stop = untracked(() => mirror.follow(value, notice));
  });
  const others = [followRecords(), followOverrides()];
  const timer = setInterval(forget, FORGET_MS);
  return () => {
    clearInterval(timer);
    stopPrefixes();
    stop();
    for (const each of others) each();
  };
});

/** Times at which an instance became usable, or stopped being so, by its key. It has one for each layout. */
const turns = signal<ReadonlyMap<string, readonly number[]>>(new Map());
const gone = signal<ReadonlyMap<string, number>>(new Map());

export const isFlapping = ({ turns: seen }: Instance): boolean => seen >= FLAPS_MIN;

function notice(changes: readonly Change[]): void {
  const now = Date.now();
  const nextTurns = new Map(turns.peek());
  const nextGone = new Map(gone.peek());
  for (const { type, pair, previous } of changes) {
    const place = read(pair, 'instance');
    if (place === undefined) continue;
    const isTurn = (type === 'put' && isUp(pair)) !== isUp(previous);
    if (isTurn) nextTurns.set(pair.key, [...(nextTurns.get(pair.key) ?? []), now]);
    if (type === 'delete') nextGone.set(place.name, now);
  }
  turns.value = nextTurns;
  gone.value = nextGone;
}

function isUp(pair: Pair | undefined): boolean {
  const part = pair && read(pair, 'instance')?.part;
  return part?.kind === 'instance' && !(part.record instanceof InvalidRecord) && isUsable(part.record.instance);
}

function forget(): void {
  const from = Date.now() - WINDOW_MS;
  const recent = [...turns.peek()].map(([name, times]) => [name, times.filter((at) => at > from)] as const);
  if (turns.peek().size > 0) turns.value = new Map(recent.filter(([, times]) => times.length > 0));
  if (gone.peek().size > 0) gone.value = new Map([...gone.peek()].filter(([, at]) => at > from));
}

interface Place {
  readonly name: string;
  readonly part: Part;
}

/** A change of one key parses only that one. */
const parsed = new WeakMap<Pair, Place | undefined>();

const ROOTS = { failure: FAILURES_PREFIX, override: OVERRIDES_PREFIX };

function read(pair: Pair, kind: Part['kind']): Place | undefined {
  if (!parsed.has(pair)) parsed.set(pair, parse(pair, kind));
  return parsed.get(pair);
}

function parse(pair: Pair, kind: Part['kind']): Place | undefined {
  // One prefix may lie within another.
  const [root] =
    kind === 'instance'
      ? roots
          .peek()
          .filter((prefix) => pair.key.startsWith(prefix))
          .sort()
          .reverse()
      : [ROOTS[kind]];
  const place = root === undefined ? undefined : placeOf(root, pair.key);
  if (place === undefined) return undefined;
  const { name, id } = place;
  const text = toLossyText(pair.value);
  if (kind === 'instance') return { name, part: { id, pair, kind, record: readInstance(`${name}/${id}`, text) } };
  if (kind === 'override') return { name, part: { id, pair, kind, record: readOverride(text) } };
  const record = readFailure(text);
  return record && { name, part: { id, pair, kind, record } };
}

/** The layout `address` has no key for a drained instance, so its override stands in. No other override does. */
function provesInstance({ kind, record }: Part): boolean {
  return kind !== 'override' || (!(record instanceof InvalidRecord) && record.state !== undefined);
}

/** The names of the last time in their order: with thousands, sorting takes longer than everything else. */
let names: readonly string[] = [];
/** The services of the last time, with what they were made of. */
let before = new Map<string, { readonly parts: readonly Part[]; readonly times: unknown; readonly service: Service }>();

export const services = computed((): readonly Service[] => {
  const parts = new Map<string, Part[]>();
  const add = (pairs: Iterable<Pair>, kind: Part['kind']) => {
    for (const pair of pairs) {
      const place = read(pair, kind);
      if (place === undefined) continue;
      const list = parts.get(place.name);
      if (!provesInstance(place.part) && !list?.some(({ id }) => id === place.part.id)) continue;
      if (list === undefined) parts.set(place.name, [place.part]);
      else list.push(place.part);
    }
  };
  add(mirror.pairs.value.values(), 'instance');
  add(failures.pairs.value.values(), 'failure');
  add(overrides.pairs.value.values(), 'override');
  for (const name of gone.value.keys()) if (!parts.has(name)) parts.set(name, []);
  const next: typeof before = new Map();
  for (const [name, list] of parts) {
    const known = before.get(name);
    const times = list.length === 0 ? gone.value.get(name) : timesOf(list);
    const isSame = known !== undefined && known.times === times && equal(known.parts, list);
    next.set(name, isSame ? known : { parts: list, times, service: serviceOf(name, list) });
  }
  before = next;
  const isSame = names.length === next.size && names.every((name) => next.has(name));
  if (!isSame) names = [...next.keys()].sort(order);
  return names.map((name) => next.get(name)!.service);
});

const equal = (a: readonly unknown[], b: readonly unknown[]) =>
  a.length === b.length && a.every((each, i) => each === b[i]);

/** Differs when an instance has come or gone, or when that is forgotten. */
function timesOf(parts: readonly Part[]): number {
  return turns.value.size === 0 ? 0 : parts.reduce((sum, part) => sum + turnsOf(part), 0);
}

const turnsOf = ({ pair }: Part): number => turns.value.get(pair.key)?.length ?? 0;

/** Comparing with a collator is many times faster than with `localeCompare` and options. */
const { compare: order } = new Intl.Collator(undefined, { numeric: true });

function serviceOf(name: string, parts: readonly Part[]): Service {
  const byId = new Map<string, Part[]>();
  for (const part of parts) byId.set(part.id, [...(byId.get(part.id) ?? []), part]);
  const instances = [...byId]
    .map(([id, own]) => buildInstance(id, own, Math.max(...own.map(turnsOf))))
    .sort((a, b) => order(a.address, b.address) || order(a.id, b.id));
  const tags = [...new Set(instances.flatMap((instance) => instance.tags))];
  return { name, instances, tags, goneAt: instances.length === 0 ? gone.value.get(name) : undefined };
}

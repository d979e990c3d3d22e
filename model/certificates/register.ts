/**
 * A value that renderers replicate through a store that may lose it, or replay its earlier states. A register names the
 * versions that it has replaced, so merging two states in any order gives the later one, whatever the clocks say.
 */
import { compareCodeUnits } from '../grouping.ts';

/** A version that has dropped out of this list still loses against any version of a higher rank. */
export const RETIRED_MAX = 20;
export const RIVALS_MAX = 3;

export interface Version {
  /** Random, so that storing the same value again makes a new version. */
  readonly id: string;
  /** Decides between versions that were written without knowledge of each other. The higher one wins. */
  readonly rank: number;
}

export interface Register<Value> {
  /** Omitted once the value has been deleted. */
  readonly current?: (Version & Value) | undefined;
  /** The versions that lose against `current`. Without them, two replicas could each retire the other's only version. */
  readonly rivals: readonly (Version & Value)[];
  readonly retired: readonly Version[];
}

function sortDistinct<T extends Version>(versions: readonly T[]): T[] {
  const distinct = new Map(versions.map((version) => [version.id, version]));
  return [...distinct.values()].sort((a, b) => b.rank - a.rank || compareCodeUnits(a.id, b.id));
}

export const listLive = <Value>({ current, rivals }: Register<Value>): (Version & Value)[] =>
  current === undefined ? [] : [current, ...rivals];

/** Without `next`, deletes the value. */
export function replaceValue<Value>(register: Register<Value> | undefined, next?: Version & Value): Register<Value> {
  const replaced = register === undefined ? [] : listLive(register).map(({ id, rank }) => ({ id, rank }));
  const earlier = register?.retired.slice(0, RETIRED_MAX - replaced.length) ?? [];
  return { current: next, rivals: [], retired: sortDistinct([...replaced, ...earlier]) };
}

export function mergeRegisters<Value>(a: Register<Value>, b: Register<Value>): Register<Value> {
  const retired = sortDistinct([...a.retired, ...b.retired]);
  const isLive = ({ id }: Version): boolean => !retired.some((version) => version.id === id);
  const [current, ...rivals] = sortDistinct([...listLive(a), ...listLive(b)].filter(isLive));
  return { current, rivals: rivals.slice(0, RIVALS_MAX), retired: retired.slice(0, RETIRED_MAX) };
}

export const knowsVersion = (register: Register<unknown>, id: string): boolean =>
  [...listLive(register), ...register.retired].some((version) => version.id === id);

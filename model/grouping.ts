export function append<K, V>(groups: Map<K, V[]>, key: K, value: V): void {
  const group = groups.get(key);
  if (group === undefined) groups.set(key, [value]);
  else group.push(value);
}

export function groupBy<K, V>(values: Iterable<V>, selectKey: (value: V) => K): Map<K, V[]> {
  const groups = new Map<K, V[]>();
  for (const value of values) append(groups, selectKey(value), value);
  return groups;
}

/** Sorts `app-2` before `app-10`. A collator is many times faster than `localeCompare` with options. */
export const { compare: compareNames } = new Intl.Collator('en', { numeric: true });

/** Unlike {@link compareNames}, a total order that is the same on every host. */
export const compareCodeUnits = (a: string, b: string): number => (a < b ? -1 : Number(a > b));

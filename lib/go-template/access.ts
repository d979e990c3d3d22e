/** The `index`, `slice` and `len` template functions. */
import { GoCallError } from './errors.ts';
import type { GoFunction } from './function.ts';
import { GoInteger, GoList, GoMap, type GoValue, getTypeName } from './values.ts';

/** Validates an index into a list or string of length `limit`. An index equal to the length is allowed. */
function toIndex(index: GoValue, limit: number): number {
  const value = index instanceof GoInteger ? index.value : index;
  if (typeof value !== 'bigint') {
    throw new GoCallError(
      `cannot index a list or string with ${value === undefined || value === null ? 'nil' : `type ${getTypeName(value)}`}`,
    );
  }
  if (value < 0n || value > BigInt(limit)) throw new GoCallError(`index out of range: ${value}`);
  return Number(value);
}

function getItem(container: GoValue, index: GoValue): GoValue {
  if (typeof container === 'string' || container instanceof GoList) {
    const offset = toIndex(index, container.length);
    if (offset === container.length) throw new GoCallError(`index out of range: ${offset}`);
    return typeof container === 'string'
      ? new GoInteger('uint8', BigInt(container.charCodeAt(offset)))
      : container.at(offset);
  }
  if (container instanceof GoMap) {
    if (typeof index !== 'string') throw new GoCallError(`map keys must be strings, not ${getTypeName(index)}`);
    return container.entries.get(index) ?? container.zero;
  }
  if (container === undefined || container === null) throw new GoCallError('cannot index nil');
  throw new GoCallError(`cannot index a value of type ${getTypeName(container)}`);
}

function slice(container: GoValue, indexes: readonly GoValue[]): GoValue {
  if (container === undefined || container === null) throw new GoCallError('cannot slice nil');
  if (indexes.length > 3) throw new GoCallError(`too many slice indexes: ${indexes.length}`);
  if (typeof container !== 'string' && !(container instanceof GoList))
    throw new GoCallError(`cannot slice a value of type ${getTypeName(container)}`);
  if (typeof container === 'string' && indexes.length === 3)
    throw new GoCallError('cannot slice a string with three indexes');
  const limit = typeof container === 'string' ? container.length : container.capacity;
  const [from = 0, to = container.length, max] = indexes.map((index) => toIndex(index, limit));
  if (from > to) throw new GoCallError(`invalid slice index: ${from} > ${to}`);
  if (max !== undefined && to > max) throw new GoCallError(`invalid slice index: ${to} > ${max}`);
  return container.slice(from, to);
}

function getLength(container: GoValue): bigint {
  if (typeof container === 'string' || container instanceof GoList) return BigInt(container.length);
  if (container instanceof GoMap) return BigInt(container.entries.size);
  throw new GoCallError(
    container === undefined || container === null
      ? 'nil has no length'
      : `a value of type ${getTypeName(container)} has no length`,
  );
}

export const accessFunctions: Readonly<Record<string, GoFunction>> = {
  index: {
    parameters: ['value'],
    variadic: 'value',
    run: ([container, ...indexes]) => {
      if (container === undefined || container === null) throw new GoCallError('cannot index nil');
      return indexes.reduce(getItem, container);
    },
  },
  slice: { parameters: ['value'], variadic: 'value', run: ([container, ...indexes]) => slice(container, indexes) },
  len: { parameters: ['value'], run: ([container]) => getLength(container) },
};

/** The `index`, `slice` and `len` template functions. */
import { GoCallError } from './errors.ts';
import type { GoFunction } from './function.ts';
import { GoInteger, GoList, GoMap, type GoValue, typeName } from './values.ts';

/** Validates an index into a list or string of length `limit`. An index equal to the length is allowed. */
function position(index: GoValue, limit: number): number {
  const value = index instanceof GoInteger ? index.value : index;
  if (typeof value !== 'bigint') {
    throw new GoCallError(
      `cannot index a list or string with ${value === undefined || value === null ? 'nil' : `type ${typeName(value)}`}`,
    );
  }
  if (value < 0n || value > BigInt(limit)) throw new GoCallError(`index out of range: ${value}`);
  return Number(value);
}

function item(of: GoValue, index: GoValue): GoValue {
  if (typeof of === 'string' || of instanceof GoList) {
    const at = position(index, of.length);
    if (at === of.length) throw new GoCallError(`index out of range: ${at}`);
    return typeof of === 'string' ? new GoInteger('uint8', BigInt(of.charCodeAt(at))) : of.at(at);
  }
  if (of instanceof GoMap) {
    if (typeof index !== 'string') throw new GoCallError(`map keys must be strings, not ${typeName(index)}`);
    return of.entries.get(index) ?? of.zero;
  }
  if (of === undefined || of === null) throw new GoCallError('cannot index nil');
  throw new GoCallError(`cannot index a value of type ${typeName(of)}`);
}

function slice(of: GoValue, indexes: readonly GoValue[]): GoValue {
  if (of === undefined || of === null) throw new GoCallError('cannot slice nil');
  if (indexes.length > 3) throw new GoCallError(`too many slice indexes: ${indexes.length}`);
  if (typeof of !== 'string' && !(of instanceof GoList))
    throw new GoCallError(`cannot slice a value of type ${typeName(of)}`);
  if (typeof of === 'string' && indexes.length === 3) throw new GoCallError('cannot slice a string with three indexes');
  const limit = typeof of === 'string' ? of.length : of.capacity;
  const [from = 0, to = of.length, most] = indexes.map((index) => position(index, limit));
  if (from > to) throw new GoCallError(`invalid slice index: ${from} > ${to}`);
  if (most !== undefined && to > most) throw new GoCallError(`invalid slice index: ${to} > ${most}`);
  return of.slice(from, to);
}

function size(of: GoValue): bigint {
  if (typeof of === 'string' || of instanceof GoList) return BigInt(of.length);
  if (of instanceof GoMap) return BigInt(of.entries.size);
  throw new GoCallError(
    of === undefined || of === null ? 'nil has no length' : `a value of type ${typeName(of)} has no length`,
  );
}

export const accessFunctions: Readonly<Record<string, GoFunction>> = {
  index: {
    parameters: ['value'],
    variadic: 'value',
    run: ([of, ...indexes]) => {
      if (of === undefined || of === null) throw new GoCallError('cannot index nil');
      return indexes.reduce(item, of);
    },
  },
  slice: { parameters: ['value'], variadic: 'value', run: ([of, ...indexes]) => slice(of, indexes) },
  len: { parameters: ['value'], run: ([of]) => size(of) },
};

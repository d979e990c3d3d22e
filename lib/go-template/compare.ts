/** The `eq`, `ne`, `lt`, `le`, `gt` and `ge` template functions, with Go's comparability rules. */
import { GoCallError } from './errors.ts';
import type { GoFunction } from './function.ts';
import { GoTime } from './time.ts';
import { GoComplex, GoInteger, GoList, GoMap, GoStruct, type GoValue, getTypeName } from './values.ts';

type Kind = 'bool' | 'int' | 'float' | 'complex' | 'string' | 'other';

function getKind(value: GoValue): Kind {
  if (typeof value === 'string') return 'string';
  if (typeof value === 'bigint' || value instanceof GoInteger) return 'int';
  if (typeof value === 'number') return 'float';
  if (typeof value === 'boolean') return 'bool';
  return value instanceof GoComplex ? 'complex' : 'other';
}

function isNullish(value: GoValue): boolean {
  return value === undefined || value === null;
}

function isNil(value: GoValue): boolean {
  return isNullish(value) || ((value instanceof GoList || value instanceof GoMap) && value.isNil);
}

function incompatibleTypesError(a: GoValue, b: GoValue): GoCallError {
  return new GoCallError(`incompatible types for comparison: ${getTypeName(a)} and ${getTypeName(b)}`);
}

function toBigInt(value: GoValue): bigint {
  return value instanceof GoInteger ? value.value : (value as bigint);
}

function equalStructs(a: GoStruct, b: GoStruct): boolean {
  return a.type === b.type && [...a.fields].every(([name, value]) => equal(value, b.fields.get(name)));
}

function equal(a: GoValue, b: GoValue): boolean {
  const kind = getKind(a);
  if (kind !== getKind(b)) {
    if (isNullish(a) || isNullish(b)) return false;
    throw incompatibleTypesError(a, b);
  }
  if (kind === 'int') return toBigInt(a) === toBigInt(b);
  if (a instanceof GoComplex && b instanceof GoComplex) return a.real === b.real && a.imaginary === b.imaginary;
  if (kind !== 'other') return a === b;
  if (
    !isNullish(a) &&
    !isNullish(b) &&
    (a instanceof GoList !== b instanceof GoList || a instanceof GoMap !== b instanceof GoMap)
  ) {
    throw incompatibleTypesError(a, b);
  }
  if (isNil(a) || isNil(b)) return isNil(a) === isNil(b);
  if (a instanceof GoStruct && b instanceof GoStruct) return equalStructs(a, b);
  if (b instanceof GoList || b instanceof GoMap)
    throw new GoCallError(`values of type ${getTypeName(b)} cannot be compared`);
  if (a instanceof GoTime && b instanceof GoTime) return a.utc === b.utc && a.date.getTime() === b.date.getTime();
  return a === b;
}

function less(a: GoValue, b: GoValue): boolean {
  const kind = getKind(a);
  for (const [operandKind, value] of [
    [kind, a],
    [getKind(b), b],
  ] as const) {
    if (operandKind === 'other')
      throw new GoCallError(`${isNullish(value) ? 'nil' : `a value of type ${getTypeName(value)}`} cannot be ordered`);
  }
  if (kind !== getKind(b)) throw incompatibleTypesError(a, b);
  if (kind === 'int') return toBigInt(a) < toBigInt(b);
  if (kind === 'string' || kind === 'float') return (a as string) < (b as string);
  throw new GoCallError(`values of type ${getTypeName(a)} cannot be ordered`);
}

function lessOrEqual(a: GoValue, b: GoValue): boolean {
  return less(a, b) || equal(a, b);
}

function defineComparison(run: (a: GoValue, b: GoValue) => boolean): GoFunction {
  return { parameters: ['value', 'value'], run: ([a, b]) => run(a, b) };
}

export const comparisons: Readonly<Record<string, GoFunction>> = {
  eq: {
    parameters: ['value'],
    variadic: 'value',
    run: ([first, ...others]) => {
      if (others.length === 0) throw new GoCallError('missing argument for comparison');
      return others.some((other) => equal(first, other));
    },
  },
  ne: defineComparison((a, b) => !equal(a, b)),
  lt: defineComparison(less),
  le: defineComparison(lessOrEqual),
  gt: defineComparison((a, b) => !lessOrEqual(a, b)),
  ge: defineComparison((a, b) => !less(a, b)),
};

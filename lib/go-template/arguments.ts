/** Checks values against Go parameter types, applying the implicit conversions that Go allows. */
import { GoCallError } from './errors.ts';
import type { Parameter } from './function.ts';
import type { NumberLiteral } from './literals.ts';
import { INT_MAX } from './literals.ts';
import { GoComplex, GoList, type GoValue, getTypeName, nilList } from './values.ts';

/** Returns the value for a missing argument or a literal `nil`. */
export function coerceNil(parameter: Parameter): GoValue {
  if (parameter === 'any') return null;
  if (parameter === 'value') return undefined;
  if (parameter === '[]string' || parameter === '[]memkv.KVPair') return nilList(parameter);
  throw new GoCallError(`expected ${parameter}, but there is no value`);
}

function isAssignable(value: GoValue, parameter: Parameter): boolean {
  if (parameter === 'string') return typeof value === 'string';
  if (parameter === 'int') return typeof value === 'bigint';
  if (!(value instanceof GoList)) return false;
  return value.type === parameter || (value.type === 'memkv.KVPairs' && parameter === '[]memkv.KVPair');
}

/** Converts a value to the parameter's type. Throws GoCallError on a type mismatch. */
export function coerceArgument(value: GoValue, parameter: Parameter): GoValue {
  if (parameter === 'value' || (parameter === 'any' && value !== undefined)) return value;
  if (value === undefined) return coerceNil(parameter);
  if (isAssignable(value, parameter)) return value;
  throw new GoCallError(
    `expected ${parameter}, but the value is ${value === null ? 'nil' : `of type ${getTypeName(value)}`}`,
  );
}

/** Evaluates a number literal for an untyped parameter. The literal's syntax determines its type. */
export function evaluateNumberLiteral({ text, int, float, complex }: NumberLiteral): GoValue {
  if (complex !== undefined) return new GoComplex(...complex);
  const isHexInteger = /^0[xX][^pP]*$/.test(text);
  if (float !== undefined && !isHexInteger && !text.startsWith("'") && /[.eEpP]/.test(text)) return float;
  if (int === undefined || int > INT_MAX) throw new GoCallError(`${text} does not fit in 64 bits`);
  return int;
}

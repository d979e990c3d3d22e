/** Evaluates `.name` on struct fields, map entries and methods. */
import type { ByteString } from '../../core/util/bytes.ts';
import { excerpt, GoCallError } from './errors.ts';
import type { GoFunction } from './function.ts';
import { Scratch } from './scratch.ts';
import { GoTime } from './time.ts';
import { timeMethods } from './time-methods.ts';
import { GoInteger, GoList, GoMap, GoStruct, type GoValue, getTypeName } from './values.ts';

/** Returns the named method, bound to the value. */
export function findMethod(value: GoValue, name: ByteString): GoFunction | undefined {
  if (value instanceof GoTime && Object.hasOwn(timeMethods, name)) {
    const method = timeMethods[name]!;
    return { parameters: method.parameters, run: (args) => method.run(value, args) };
  }
  if (value instanceof Scratch) return value.findMethod(name);
  if (value instanceof GoInteger && value.text !== undefined && name === 'String') {
    return { parameters: [], run: () => value.text };
  }
  if (value instanceof GoList && value.type === 'memkv.KVPairs' && name === 'Len') {
    return { parameters: [], run: () => BigInt(value.length) };
  }
  return undefined;
}

/** Returns the named field, or undefined if a map has no such entry. */
export function getField(value: GoValue, name: ByteString): GoValue {
  if (value instanceof GoMap) return value.entries.has(name) ? value.entries.get(name) : (value.zero ?? undefined);
  if (value instanceof GoStruct && value.fields.has(name)) return value.fields.get(name);
  if (value === null) throw new GoCallError(`cannot read field ${excerpt(name)} of nil`);
  throw new GoCallError(`a value of type ${getTypeName(value)} has no field ${excerpt(name)}`);
}

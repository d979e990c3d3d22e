/**
 * `include`, which confd's maintained fork adds: the output of another file in the templates folder. The files are read
 * before a render, which is synchronous, so their names must be literal.
 */
import type { ByteString } from '../../core/util/bytes.ts';
import { byteStringToText } from '../text/byte-text.ts';
import { GoCallError } from './errors.ts';
import type { GoFunction } from './function.ts';

/** Limit on includes within each other. */
export const INCLUDE_DEPTH_MAX = 10;

const ACTION = /\{\{[\s\S]*?\}\}/g;
const CALL = /\binclude\s+(?:"([^"\\\n]*)"|`([^`]*)`)/g;

/** Returns the names of the files that a template includes. */
export function includedNames(text: string): string[] {
  if (!text.includes('include')) return [];
  return [...text.matchAll(ACTION)].flatMap(([action]) =>
    [...action.matchAll(CALL)].map(([, quoted, raw]) => quoted ?? raw!),
  );
}

export const include: GoFunction = {
  parameters: ['string'],
  variadic: 'any',
  run: ([name, dot], context) => {
    const file = byteStringToText(name as ByteString);
    const output = context.include?.(file, dot);
    if (output !== undefined) return output;
    throw new GoCallError(
      `file ${JSON.stringify(file)} not found in the templates directory; the name must be a string literal`,
    );
  },
};

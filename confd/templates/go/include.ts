/**
 * The `include` function from confd's maintained fork, which renders another file from the templates directory.
 * Rendering is synchronous, so files are read in advance and their names must be string literals.
 */
import type { ByteString } from '../../../core/util/bytes.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';
import { DEFAULT_DELIMITERS, type Delimiters } from '../../../lib/go-template/lexer.ts';
import { byteStringToText } from '../../../lib/text/byte-text.ts';
import type { RenderFunction } from './render-context.ts';

/** Maximum depth of nested includes. */
export const INCLUDE_DEPTH_MAX = 10;

const INCLUDE_CALL_PATTERN = /\binclude\s+(?:"([^"\\\n]*)"|`([^`]*)`)/g;

/** Returns the names of the files that a template includes. Searches the text, whose language is not known yet. */
export function findIncludedFiles(text: string, { left, right }: Delimiters = DEFAULT_DELIMITERS): string[] {
  if (!text.includes('include')) return [];
  const actions = new RegExp(
    `${RegExp.escape(byteStringToText(left))}.*?${RegExp.escape(byteStringToText(right))}`,
    'gs',
  );
  return [...text.matchAll(actions)].flatMap(([action]) =>
    [...action.matchAll(INCLUDE_CALL_PATTERN)].map(([, quoted, raw]) => quoted ?? raw!),
  );
}

export const include: RenderFunction = {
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

/**
 * Preserves unquoted numbers in attributes as written, because `version = 1.10` is not version 1.1. The parsers do not
 * expose source text, so the file is parsed a second time with a unique marker in place of each literal to find out
 * where each literal ended up.
 */
import { FormatError } from '../../../lib/formats/format-error.ts';

/** Also matches inside strings and comments, which is harmless because only numbers are compared. */
const NUMBER_LITERAL = /(?<=[=:]\s{0,100})-?\d+(?:\.\d+)?(?:e[+-]?\d+)?(?![\w.:-])/gi;
const MARKER_BASE = 7e14;

/** @throws FormatError */
export function parsePreservingNumbers(text: string, parse: (text: string) => unknown): unknown {
  const data = parse(text);
  const literals: string[] = [];
  const marked = text.replace(NUMBER_LITERAL, (literal) =>
    String(Number(literal)) === literal ? literal : String(MARKER_BASE + literals.push(literal) - 1),
  );
  const restore = (original: unknown, twin: unknown, isAttribute: boolean): void => {
    if (!isContainer(original) || !isContainer(twin)) return;
    for (const [key, value] of Object.entries(original)) {
      if (typeof value !== 'number') restore(value, twin[key], isAttribute || /^(?:attrs|meta)$/i.test(key));
      else if (isAttribute && twin[key] !== value) original[key] = literals[Number(twin[key]) - MARKER_BASE] ?? value;
    }
  };
  try {
    if (literals.length > 0) restore(data, parse(marked), false);
  } catch (error) {
    // A marker can corrupt a TOML date, but no service field accepts dates anyway.
    if (!(error instanceof FormatError)) throw error;
  }
  return data;
}

const isContainer = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null;

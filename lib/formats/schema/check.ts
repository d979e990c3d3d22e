/** Checks a pair against the schema of its prefix, with the same words in the store and in `rosterctl`. */
import { type ByteString, byteStringToUtf8 } from '../../../core/util/bytes.ts';
import { DEPTH_MAX } from '../depth.ts';
import { evaluate, KeyPath } from './evaluate.ts';
import type { Schema } from './schema.ts';
import { isMisfit } from './verdict.ts';

/**
 * Returns the rule that the pair breaks, or undefined if it fits. `name` is the key without the prefix. The time of a
 * check has no bound, because a pattern may backtrack: callers must set one.
 */
export function brokenRule(schema: Schema, name: ByteString, bytes: ByteString): string | undefined {
  const names = schema.syntax.splitKey(byteStringToUtf8(name));
  if (names.length === 0) return undefined;
  if (names.length > DEPTH_MAX) return `the key has more than ${DEPTH_MAX} levels of nesting`;
  const verdict = evaluate(schema, schema.root, new KeyPath(names, { name: names.at(-1)!, bytes }));
  if (!isMisfit(verdict)) return undefined;
  return verdict.path.length === 0 ? verdict.rule : `at ${verdict.path.join('.')}: ${verdict.rule}`;
}

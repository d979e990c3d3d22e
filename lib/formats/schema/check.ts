/**
 * Validates a key-value pair against the schema for its prefix. The server, `rosterctl` and the console share this
 * code, so their messages match.
 */

import { DEPTH_MAX } from '../depth.ts';
import { type DirectoryNode, evaluate, KeyRemainder } from './evaluate.ts';
import type { Schema } from './schema.ts';
import { decodeLenient, type Latin1Bytes } from './utf8.ts';
import { isViolation, type Verdict } from './verdict.ts';

/**
 * Returns the rule that the key-value pair violates, or undefined if it is valid. `name` is the key without the prefix.
 * Patterns may backtrack, so the running time is unbounded and callers must enforce a timeout.
 */
export function findViolation(schema: Schema, name: Latin1Bytes, bytes: Latin1Bytes): string | undefined {
  const { names, marker } = schema.syntax.parseKey(decodeLenient(name), bytes === '');
  if (names.length === 0) return undefined;
  if (names.length > DEPTH_MAX) return `the key has more than ${DEPTH_MAX} levels of nesting`;
  return describeViolation(
    evaluate(schema, schema.root, new KeyRemainder(names, { name: names.at(-1)!, bytes, marker, isPartial: true })),
  );
}

/**
 * Like {@link findViolation}, but validates all keys in a directory, including rules that span keys. `names` is the
 * path from the schema's prefix to the directory.
 */
export function findDirectoryViolation(
  schema: Schema,
  names: readonly string[],
  directory: DirectoryNode,
): string | undefined {
  return describeViolation(
    evaluate(schema, schema.root, names.length === 0 ? directory : new KeyRemainder(names, directory)),
  );
}

function describeViolation(verdict: Verdict): string | undefined {
  if (!isViolation(verdict)) return undefined;
  return verdict.path.length === 0 ? verdict.rule : `at ${verdict.path.join('.')}: ${verdict.rule}`;
}

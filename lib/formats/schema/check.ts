/** Checks a pair against the schema of its prefix, with the same words in the store, `rosterctl` and the console. */

import { DEPTH_MAX } from '../depth.ts';
import { evaluate, KeyPath, type WholeFolder } from './evaluate.ts';
import type { Schema } from './schema.ts';
import { type ByteString, decodeLenient } from './utf8.ts';
import { isMisfit, type Verdict } from './verdict.ts';

/**
 * Returns the rule that the pair breaks, or undefined if it fits. `name` is the key without the prefix. The time of a
 * check has no bound, because a pattern may backtrack: callers must set one.
 */
export function brokenRule(schema: Schema, name: ByteString, bytes: ByteString): string | undefined {
  const { names, marker } = schema.syntax.parseKey(decodeLenient(name), bytes === '');
  if (names.length === 0) return undefined;
  if (names.length > DEPTH_MAX) return `the key has more than ${DEPTH_MAX} levels of nesting`;
  return describe(
    evaluate(schema, schema.root, new KeyPath(names, { name: names.at(-1)!, bytes, marker, isPartial: true })),
  );
}

/** The same for all keys of a folder, including the rules that span keys. `names` leads from the schema's prefix to it. */
export function brokenFolderRule(schema: Schema, names: readonly string[], folder: WholeFolder): string | undefined {
  return describe(evaluate(schema, schema.root, names.length === 0 ? folder : new KeyPath(names, folder)));
}

function describe(verdict: Verdict): string | undefined {
  if (!isMisfit(verdict)) return undefined;
  return verdict.path.length === 0 ? verdict.rule : `at ${verdict.path.join('.')}: ${verdict.rule}`;
}

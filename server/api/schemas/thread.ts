/** What runs in the threads that check writes. The build makes one file of it (packaging/bundle.mjs). */
import { type ByteString, fromByteString, utf8ToText } from '../../../core/util/bytes.ts';
import { brokenRule } from '../../../lib/formats/schema/check.ts';
import { Schema, SchemaError } from '../../../lib/formats/schema/schema.ts';
import { parseYaml } from '../../../lib/formats/yaml.ts';
import { KEY_SYNTAX } from '../../../model/schemas/schema.ts';

/** Limit on the parsed schemas that a thread keeps. */
const KEPT_MAX = 200;

/** Values for one schema. Without values, the schema itself is checked. */
export interface Job {
  readonly schema: ByteString;
  /** Each key without the prefix of the schema, and its value. */
  readonly values: readonly (readonly [name: ByteString, value: ByteString])[];
}

/** The first value that does not fit, by its position; null if all fit. */
export type Finding = { readonly at: number; readonly rule: string } | null;

export function start(): (job: Job) => Finding {
  // Loads the parser, which must not count as the time of a check.
  parseYaml('').next();
  const kept = new Map<ByteString, Schema | SchemaError>();
  return ({ schema: text, values }) => {
    const schema = kept.get(text) ?? parsed(text);
    kept.delete(text);
    kept.set(text, schema);
    if (kept.size > KEPT_MAX) kept.delete(kept.keys().next().value!);
    if (schema instanceof SchemaError) {
      // Only a restored snapshot or an older member can have stored it.
      const cause = values.length === 0 ? '' : 'the stored schema is invalid and must be replaced or deleted: ';
      return { at: 0, rule: cause + schema.message };
    }
    for (const [at, [name, value]] of values.entries()) {
      const rule = brokenRule(schema, name, value);
      if (rule !== undefined) return { at, rule };
    }
    return null;
  };
}

function parsed(bytes: ByteString): Schema | SchemaError {
  const text = utf8ToText(fromByteString(bytes));
  if (text === undefined) return new SchemaError('the schema must be UTF-8 encoded JSON');
  try {
    return Schema.parse(text, KEY_SYNTAX);
  } catch (error) {
    if (error instanceof SchemaError) return error;
    throw error;
  }
}

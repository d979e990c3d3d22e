/** Entry point of the schema validation threads. The build bundles it into a single file (packaging/bundle.mjs). */
import { type ByteString, fromByteString, utf8ToText } from '../../../core/util/bytes.ts';
import { findViolation } from '../../../lib/formats/schema/check.ts';
import { Schema, SchemaError } from '../../../lib/formats/schema/schema.ts';
import { parseYaml } from '../../../lib/formats/yaml.ts';
import { KEY_SYNTAX } from '../../../model/schemas/schema.ts';

/** Maximum number of parsed schemas cached per thread. */
const CACHED_SCHEMAS_MAX = 200;

/** Values to validate against one schema. If there are none, the schema itself is validated. */
export interface ValidationJob {
  readonly schema: ByteString;
  /** Each key, relative to the schema's prefix, and its value. */
  readonly values: readonly (readonly [name: ByteString, value: ByteString])[];
}

/** The index of the first invalid value and the rule it violates, or null if all values are valid. */
export type SchemaViolation = { readonly at: number; readonly rule: string } | null;

export function start(): (job: ValidationJob) => SchemaViolation {
  // Load the parser up front so that loading does not count against a check's timeout.
  parseYaml('').next();
  const cache = new Map<ByteString, Schema | SchemaError>();
  return ({ schema: text, values }) => {
    const schema = cache.get(text) ?? parseSchema(text);
    cache.delete(text);
    cache.set(text, schema);
    if (cache.size > CACHED_SCHEMAS_MAX) cache.delete(cache.keys().next().value!);
    if (schema instanceof SchemaError) {
      // An invalid stored schema can only come from imported or restored data.
      const cause = values.length === 0 ? '' : 'the stored schema is invalid and must be replaced or deleted: ';
      return { at: 0, rule: cause + schema.message };
    }
    for (const [at, [name, value]] of values.entries()) {
      const rule = findViolation(schema, name, value);
      if (rule !== undefined) return { at, rule };
    }
    return null;
  };
}

function parseSchema(bytes: ByteString): Schema | SchemaError {
  const text = utf8ToText(fromByteString(bytes));
  if (text === undefined) return new SchemaError('the schema must be UTF-8 encoded JSON');
  try {
    return Schema.parse(text, KEY_SYNTAX);
  } catch (error) {
    if (error instanceof SchemaError) return error;
    throw error;
  }
}

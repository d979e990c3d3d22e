/** Reads a JSON Schema file written in JSON (with comments), YAML or TOML. */
import { createReadStream } from 'node:fs';
import { readStreamWithLimit } from '../../../lib/async/limited-stream.ts';
import { decodeText } from '../../../lib/files/decode-text.ts';
import { detectDocumentFormat } from '../../../lib/formats/documents/format.ts';
import { parseJsonWithComments } from '../../../lib/formats/documents/json.ts';
import { Schema } from '../../../lib/formats/schema/schema.ts';
import { parseToml } from '../../../lib/formats/toml.ts';
import { parseYaml } from '../../../lib/formats/yaml.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { KEY_SYNTAX, SCHEMA_BYTES_MAX } from '../../../model/schemas/schema.ts';
import { CommandError, Exit, type Io } from '../../context/context.ts';

/** Comments and indentation are not stored, so the file may exceed the schema size limit. */
const FILE_BYTES_MAX = 16 * SCHEMA_BYTES_MAX;
const SCHEMA_TOO_LARGE_MESSAGE = `schemas are limited to ${SCHEMA_BYTES_MAX / 1024} KiB; use separate schemas for nested prefixes`;

const FILE_ERRORS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file; specify the prefix first, then the file',
  EISDIR: 'is a directory; specify a schema file',
};

/** The returned `text` is the JSON to store. */
export async function readSchemaFile(io: Io, file: string): Promise<{ schema: Schema; text: Uint8Array }> {
  try {
    const bytes = await readStreamWithLimit(file === '-' ? io.stdin : createReadStream(file), FILE_BYTES_MAX);
    if (bytes === undefined) throw new Error(SCHEMA_TOO_LARGE_MESSAGE);
    const source = decodeText(bytes);
    if (source.trim() === '') throw new Error('the file is empty');
    const data = parse(file, source);
    const forms = [JSON.stringify(data ?? null, undefined, 2), JSON.stringify(data ?? null)];
    const text = forms.find((form) => Buffer.byteLength(form) <= SCHEMA_BYTES_MAX);
    if (text === undefined) throw new Error(SCHEMA_TOO_LARGE_MESSAGE);
    return { schema: requireRules(Schema.parse(text, KEY_SYNTAX)), text: Buffer.from(text) };
  } catch (error) {
    const cause = FILE_ERRORS[(error as NodeJS.ErrnoException).code ?? ''] ?? toErrorMessage(error);
    throw new CommandError(`${file === '-' ? 'standard input' : file}: ${cause}`, Exit.INVALID_INPUT);
  }
}

function parse(file: string, source: string): unknown {
  const format = detectDocumentFormat(file);
  if (format === 'toml') return parseToml(source);
  if (format === 'json' || /^\s*[{/]/.test(source)) return parseJsonWithComments(source);
  const [first, second] = [...parseYaml(source)].filter(({ data }) => data !== null);
  if (second !== undefined) throw new Error(`a schema is a single document, but another starts at line ${second.line}`);
  return first?.data;
}

/**
 * Rejects a schema with no rules. A values file passed by accident is also a valid schema, and would allow everything.
 */
function requireRules(schema: Schema): Schema {
  const { properties, patternProperties, additionalProperties, propertyNames, $ref, allOf, anyOf, oneOf, items } =
    schema.root;
  const rules = [properties, patternProperties, additionalProperties, propertyNames, $ref, allOf, anyOf, oneOf, items];
  if (rules.some((rule) => rule !== undefined) || schema.root.required !== undefined) return schema;
  throw new Error('the schema defines no keys; for example, use {"properties": {"port": {"type": "integer"}}}');
}

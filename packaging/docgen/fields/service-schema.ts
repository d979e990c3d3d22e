/** The JSON Schema for native service files. */
import { IGNORED_FIELDS, NO_OP_FIELDS, PROBES } from '../../../registrator/definitions/native/definition.ts';
import type { GeneratedFile } from '../common/section.ts';
import type { FieldTable, JsonSchema } from './field.ts';
import {
  allowList,
  buildObjectSchema,
  formatSchemaFile,
  matchNames,
  refer,
  requireField,
  spellInAnyCase,
} from './json-schema.ts';
import { ADDRESS_TABLE, CHECK_TABLE, SERVICE_TABLE } from './service-fields.ts';

/** A list of types would make editors suggest `true`, `false` and `null` for every string. */
const SCALAR: JsonSchema = { not: { type: ['object', 'array'] } };
const SCHEMA_FIELD: JsonSchema = {
  description: 'The location of this schema. Allowed only at the top level of a file.',
};
const EMPTY: JsonSchema = { enum: [null, ''] };

/** Nested tables, which have their own definitions. */
const NESTED: Readonly<Record<string, JsonSchema>> = {
  check: allowList(refer('check')),
  addresses: { type: 'object', additionalProperties: { anyOf: [SCALAR, refer('address')] } },
};

/** Also matches camel case, such as `TLSSkipVerify` for `tls_skip_verify`. */
function spell(name: string): string {
  return spellInAnyCase(name).replace(/_\[([a-z])([A-Z])\]/g, '(?:_[$1$2]|$2)');
}

/**
 * Widens a type to what the agent accepts. It converts strings to numbers and booleans, and it reads YAML scalars as
 * strings, where an editor sees a number in `tags: [1.10]`.
 */
function widen(schema: JsonSchema): JsonSchema {
  const { type, anyOf, items, additionalProperties: values, pattern } = schema;
  if (Array.isArray(anyOf)) return { anyOf: anyOf.map(widen) };
  if (type === 'array') return { ...schema, items: widen(items as JsonSchema) };
  if (type === 'object') return { type, additionalProperties: widen(values as JsonSchema) };
  if (type === 'integer') return { anyOf: [schema, { type: 'string', pattern: '^\\d+$' }] };
  if (type === 'boolean') {
    return { anyOf: [schema, { type: 'string', pattern: schema.const === true ? '^true$' : '^(?:true|false)$' }] };
  }
  const isFreeText = [type].flat().includes('string') && (pattern ?? schema.enum ?? schema.const) === undefined;
  return isFreeText ? SCALAR : schema;
}

function buildDefinition(
  name: string,
  table: FieldTable,
  ignored: readonly string[] = [],
): ReturnType<typeof buildObjectSchema> {
  const adjust = (type: JsonSchema, field: string): JsonSchema => NESTED[field] ?? widen(type);
  return buildObjectSchema(table, { pointer: `#/definitions/${name}`, spell, adjust, ignored });
}

export function formatServiceSchema(): GeneratedFile {
  const ignored = [...IGNORED_FIELDS, ...NO_OP_FIELDS];
  const services = { anyOf: [allowList(refer('service')), EMPTY] };
  const file = {
    type: 'object',
    properties: {
      $schema: SCHEMA_FIELD,
      service: { description: 'The services that the agent registers.', ...services },
    },
    patternProperties: { [matchNames(['service', 'services'], spell)]: services },
    additionalProperties: false,
  };
  const service = buildDefinition('service', SERVICE_TABLE, ignored);
  return formatSchemaFile('service', 'Roster service file', {
    anyOf: [file, services],
    definitions: {
      service: { ...service, properties: { $schema: SCHEMA_FIELD, ...service.properties } },
      check: {
        ...buildDefinition('check', CHECK_TABLE, ignored),
        oneOf: PROBES.map((probe) => requireField(CHECK_TABLE, probe, spell)),
      },
      address: buildDefinition('address', ADDRESS_TABLE),
    },
  });
}

/** The JSON Schema keywords that Roster supports (draft 4 through 2020-12), and the syntax of each. */
import { isObject } from '../json.ts';

export const TYPES = ['null', 'boolean', 'integer', 'number', 'array', 'object', 'string'] as const;
export type Type = (typeof TYPES)[number];

export type Rules = boolean | Keywords;
type Named<T> = Readonly<Record<string, T>>;

export interface Keywords {
  readonly $ref?: string;
  readonly type?: Type | readonly Type[];
  /** From OpenAPI 3.0. */
  readonly nullable?: boolean;
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly allOf?: readonly Rules[];
  readonly anyOf?: readonly Rules[];
  readonly oneOf?: readonly Rules[];
  readonly not?: Rules;
  readonly if?: Rules;
  readonly then?: Rules;
  readonly else?: Rules;

  readonly minimum?: number;
  readonly maximum?: number;
  /** In draft 4, true makes `minimum` exclusive. */
  readonly exclusiveMinimum?: number | boolean;
  readonly exclusiveMaximum?: number | boolean;
  readonly multipleOf?: number;

  readonly minLength?: number;
  readonly maxLength?: number;
  readonly pattern?: string;
  readonly format?: string;

  readonly prefixItems?: readonly Rules[];
  /** Before 2020-12, an array here is equivalent to `prefixItems`, and `additionalItems` is equivalent to `items`. */
  readonly items?: Rules | readonly Rules[];
  readonly additionalItems?: Rules;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly uniqueItems?: boolean;
  readonly contains?: Rules;
  readonly minContains?: number;
  readonly maxContains?: number;

  readonly properties?: Named<Rules>;
  readonly patternProperties?: Named<Rules>;
  readonly additionalProperties?: Rules;
  readonly propertyNames?: Rules;
  readonly required?: readonly string[];
  readonly minProperties?: number;
  readonly maxProperties?: number;
  readonly dependentRequired?: Named<readonly string[]>;
  readonly dependentSchemas?: Named<Rules>;
  /** The pre-2019-09 form of `dependentRequired` and `dependentSchemas`. */
  readonly dependencies?: Named<Rules | readonly string[]>;

  readonly $defs?: Named<Rules>;
  readonly definitions?: Named<Rules>;
}

export interface Form {
  /** Describes a valid value. Follows "must be" in error messages. */
  readonly text: string;
  readonly has: (value: unknown) => boolean;
  /** Returns the subschemas in the keyword's value, each with its JSON Pointer suffix. */
  readonly inner?: (value: never) => (readonly [string, unknown])[];
  /** The value type that the keyword applies to, if there is only one. */
  readonly of?: Type;
}

const isRules = (value: unknown): boolean => typeof value === 'boolean' || isObject(value);
const isNames = (value: unknown): boolean => Array.isArray(value) && value.every((name) => typeof name === 'string');
const isType = (value: unknown): boolean => TYPES.includes(value as Type);
const members = (value: object) => Object.entries(value).map(([name, inner]) => [`/${name}`, inner] as const);

const ANY: Form = { text: 'a value', has: () => true };
const TEXT: Form = { text: 'a string', has: (value) => typeof value === 'string' };
const FLAG: Form = { text: 'true or false', has: (value) => typeof value === 'boolean' };
const NUMBER: Form = { text: 'a number', has: Number.isFinite };
const BOUND: Form = { text: 'a number', has: (value) => NUMBER.has(value) || FLAG.has(value) };
const COUNT: Form = {
  text: 'a non-negative integer',
  has: (value) => Number.isInteger(value) && (value as number) >= 0,
};
const SCHEMA: Form = { text: 'a schema', has: isRules, inner: (value) => [['', value]] };
const SCHEMAS: Form = {
  text: 'a list of schemas',
  has: (value) => Array.isArray(value) && value.length > 0,
  inner: members,
};
const NAMED_SCHEMAS: Form = { text: 'an object that maps property names to schemas', has: isObject, inner: members };

const of = (type: Type, form: Form): Form => ({ ...form, of: type });

export const FORMS: { readonly [K in keyof Keywords]-?: Form } = {
  $ref: TEXT,
  type: {
    text: `one of ${TYPES.join(', ')}, or a list of them`,
    has: (value) => isType(value) || (Array.isArray(value) && value.length > 0 && value.every(isType)),
  },
  nullable: FLAG,
  enum: { text: 'a list of values', has: Array.isArray },
  const: ANY,
  allOf: SCHEMAS,
  anyOf: SCHEMAS,
  oneOf: SCHEMAS,
  not: SCHEMA,
  if: SCHEMA,
  // biome-ignore lint/suspicious/noThenProperty: the name of a keyword; nothing awaits this table
  then: SCHEMA,
  else: SCHEMA,

  minimum: of('number', NUMBER),
  maximum: of('number', NUMBER),
  exclusiveMinimum: of('number', BOUND),
  exclusiveMaximum: of('number', BOUND),
  multipleOf: of('number', { text: 'a positive number', has: (value) => NUMBER.has(value) && (value as number) > 0 }),

  minLength: of('string', COUNT),
  maxLength: of('string', COUNT),
  pattern: of('string', TEXT),
  format: TEXT,

  prefixItems: of('array', SCHEMAS),
  items: of('array', {
    text: 'a schema',
    has: (value) => isRules(value) || Array.isArray(value),
    inner: (value) => (Array.isArray(value) ? members(value) : [['', value]]),
  }),
  additionalItems: of('array', SCHEMA),
  minItems: of('array', COUNT),
  maxItems: of('array', COUNT),
  uniqueItems: of('array', FLAG),
  contains: of('array', SCHEMA),
  minContains: of('array', COUNT),
  maxContains: of('array', COUNT),

  properties: of('object', NAMED_SCHEMAS),
  patternProperties: of('object', NAMED_SCHEMAS),
  additionalProperties: of('object', SCHEMA),
  propertyNames: of('object', SCHEMA),
  required: of('object', { text: 'a list of property names', has: isNames }),
  minProperties: of('object', COUNT),
  maxProperties: of('object', COUNT),
  dependentRequired: of('object', {
    text: 'an object that maps property names to lists of property names',
    has: (value) => isObject(value) && Object.values(value).every(isNames),
  }),
  dependentSchemas: of('object', NAMED_SCHEMAS),
  dependencies: of('object', {
    ...NAMED_SCHEMAS,
    inner: (value) => members(value).filter(([, inner]) => !isNames(inner)),
  }),

  $defs: NAMED_SCHEMAS,
  definitions: NAMED_SCHEMAS,
};

export const formOf = (keyword: string): Form | undefined =>
  Object.hasOwn(FORMS, keyword) ? FORMS[keyword as keyof Keywords] : undefined;

/** Keywords that Roster cannot enforce. Schemas that use them are rejected, so that users do not rely on them. */
export const UNSUPPORTED = ['unevaluatedProperties', 'unevaluatedItems', '$dynamicRef', '$recursiveRef'];

/** Keywords with no effect on validation. Other unknown keywords are also ignored, unless they look like typos. */
export const ANNOTATIONS = [
  '$schema',
  '$id',
  'id',
  '$comment',
  '$anchor',
  'title',
  'name',
  'description',
  'default',
  'examples',
  'example',
  'deprecated',
  'readOnly',
  'writeOnly',
  'contentEncoding',
  'contentMediaType',
  'contentSchema',
];

/** The JSON Schema keywords that Roster supports (draft 4 through 2020-12), and the syntax of each. */
import { isObject } from '../json.ts';

export const TYPES = ['null', 'boolean', 'integer', 'number', 'array', 'object', 'string'] as const;
export type Type = (typeof TYPES)[number];

export type Rules = boolean | Keywords;
type ByName<T> = Readonly<Record<string, T>>;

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

  readonly properties?: ByName<Rules>;
  readonly patternProperties?: ByName<Rules>;
  readonly additionalProperties?: Rules;
  readonly propertyNames?: Rules;
  readonly required?: readonly string[];
  readonly minProperties?: number;
  readonly maxProperties?: number;
  readonly dependentRequired?: ByName<readonly string[]>;
  readonly dependentSchemas?: ByName<Rules>;
  /** The pre-2019-09 form of `dependentRequired` and `dependentSchemas`. */
  readonly dependencies?: ByName<Rules | readonly string[]>;

  readonly $defs?: ByName<Rules>;
  readonly definitions?: ByName<Rules>;
}

export interface KeywordSpec {
  /** Describes a valid value. Follows "must be" in error messages. */
  readonly text: string;
  readonly has: (value: unknown) => boolean;
  /** Returns the subschemas in the keyword's value, each with its JSON Pointer suffix. */
  readonly inner?: (value: never) => (readonly [string, unknown])[];
  /** The value type that the keyword applies to, if there is only one. */
  readonly of?: Type;
}

const isRules = (value: unknown): boolean => typeof value === 'boolean' || isObject(value);
const isStringArray = (value: unknown): boolean =>
  Array.isArray(value) && value.every((name) => typeof name === 'string');
const isType = (value: unknown): boolean => TYPES.includes(value as Type);
const listSubschemas = (value: object) => Object.entries(value).map(([name, inner]) => [`/${name}`, inner] as const);

const ANY: KeywordSpec = { text: 'a value', has: () => true };
const TEXT: KeywordSpec = { text: 'a string', has: (value) => typeof value === 'string' };
const FLAG: KeywordSpec = { text: 'true or false', has: (value) => typeof value === 'boolean' };
const NUMBER: KeywordSpec = { text: 'a number', has: Number.isFinite };
const BOUND: KeywordSpec = { text: 'a number', has: (value) => NUMBER.has(value) || FLAG.has(value) };
const COUNT: KeywordSpec = {
  text: 'a non-negative integer',
  has: (value) => Number.isInteger(value) && (value as number) >= 0,
};
const SCHEMA: KeywordSpec = { text: 'a schema', has: isRules, inner: (value) => [['', value]] };
const SCHEMAS: KeywordSpec = {
  text: 'a list of schemas',
  has: (value) => Array.isArray(value) && value.length > 0,
  inner: listSubschemas,
};
const NAMED_SCHEMAS: KeywordSpec = {
  text: 'an object that maps property names to schemas',
  has: isObject,
  inner: listSubschemas,
};

const forType = (type: Type, spec: KeywordSpec): KeywordSpec => ({ ...spec, of: type });

export const KEYWORD_SPECS: { readonly [K in keyof Keywords]-?: KeywordSpec } = {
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

  minimum: forType('number', NUMBER),
  maximum: forType('number', NUMBER),
  exclusiveMinimum: forType('number', BOUND),
  exclusiveMaximum: forType('number', BOUND),
  multipleOf: forType('number', {
    text: 'a positive number',
    has: (value) => NUMBER.has(value) && (value as number) > 0,
  }),

  minLength: forType('string', COUNT),
  maxLength: forType('string', COUNT),
  pattern: forType('string', TEXT),
  format: TEXT,

  prefixItems: forType('array', SCHEMAS),
  items: forType('array', {
    text: 'a schema',
    has: (value) => isRules(value) || Array.isArray(value),
    inner: (value) => (Array.isArray(value) ? listSubschemas(value) : [['', value]]),
  }),
  additionalItems: forType('array', SCHEMA),
  minItems: forType('array', COUNT),
  maxItems: forType('array', COUNT),
  uniqueItems: forType('array', FLAG),
  contains: forType('array', SCHEMA),
  minContains: forType('array', COUNT),
  maxContains: forType('array', COUNT),

  properties: forType('object', NAMED_SCHEMAS),
  patternProperties: forType('object', NAMED_SCHEMAS),
  additionalProperties: forType('object', SCHEMA),
  propertyNames: forType('object', SCHEMA),
  required: forType('object', { text: 'a list of property names', has: isStringArray }),
  minProperties: forType('object', COUNT),
  maxProperties: forType('object', COUNT),
  dependentRequired: forType('object', {
    text: 'an object that maps property names to lists of property names',
    has: (value) => isObject(value) && Object.values(value).every(isStringArray),
  }),
  dependentSchemas: forType('object', NAMED_SCHEMAS),
  dependencies: forType('object', {
    ...NAMED_SCHEMAS,
    inner: (value) => listSubschemas(value).filter(([, inner]) => !isStringArray(inner)),
  }),

  $defs: NAMED_SCHEMAS,
  definitions: NAMED_SCHEMAS,
};

export const findKeywordSpec = (keyword: string): KeywordSpec | undefined =>
  Object.hasOwn(KEYWORD_SPECS, keyword) ? KEYWORD_SPECS[keyword as keyof Keywords] : undefined;

/** Keywords that Roster cannot enforce. Schemas that use them are rejected, so that users do not rely on them. */
export const UNSUPPORTED_KEYWORDS = ['unevaluatedProperties', 'unevaluatedItems', '$dynamicRef', '$recursiveRef'];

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

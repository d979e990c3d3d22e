/**
 * Selects entries by a filter expression. Selectors are the fields of the JSON that the route answers with, and
 * {@link Fields} says which of them Consul knows. An entry may leave out fields that are empty.
 */
import { PATTERN_TIMEOUT_MS, PatternError, testPattern } from '../../lib/go-template/pattern.ts';
import { parseGoBoolean } from '../../lib/text/go-boolean.ts';
import { type Comparison, type Expression, FilterError, type Operator, parseFilter } from './filter-syntax.ts';

/** The type of a field. */
export type Field = 'text' | 'int' | 'bool' | 'texts' | { readonly values: Field } | { readonly each: Fields } | Fields;

/** An object with these fields. `values` is an object with any keys, `each` a list of objects. */
export interface Fields {
  readonly [name: string]: Field;
}

/** Tests many values at once. */
type Test = (values: readonly unknown[]) => readonly boolean[];

/** A key that the object does not have. */
const MISSING = Symbol('missing');
const INT_LIMIT = 2n ** 63n;
/** What is left of the time that all patterns of one filter share. */
interface Time {
  leftMs: number;
}

/**
 * Returns a function that selects the entries for which the expression is true. An empty expression selects all.
 * @throws FilterError
 */
export function compileFilter(text: string, fields: Fields): <T extends object>(entries: readonly T[]) => T[] {
  if (text === '') return (entries) => [...entries];
  const evaluate = compiled(parseFilter(text), fields, { leftMs: PATTERN_TIMEOUT_MS });
  return (entries) => {
    const kept = evaluate(entries);
    return entries.filter((_entry, at) => kept[at]);
  };
}

function compiled(expression: Expression, fields: Fields, time: Time): Test {
  if (expression.kind === 'comparison') return compared(expression, fields, time);
  if (expression.kind === 'not') {
    const inner = compiled(expression.inner, fields, time);
    return (entries) => inner(entries).map((one) => !one);
  }
  const isAnd = expression.kind === 'and';
  const left = compiled(expression.left, fields, time);
  const right = compiled(expression.right, fields, time);
  return (entries) => {
    const [first, second] = [left(entries), right(entries)];
    return first.map((one, at) => (isAnd ? one && second[at]! : one || second[at]!));
  };
}

function compared({ selector, operator, negated, value }: Comparison, fields: Fields, time: Time): Test {
  const steps = stepsTo(selector, fields);
  const name = selector.join('.');
  const test = tested(steps.at(-1)!.field, operator, value, { name, time });
  if (test === undefined) {
    const shown = !negated ? operator : operator === 'Is Empty' ? 'Is Not Empty' : `Not ${operator}`;
    throw new FilterError(`Invalid match operator "${shown}" for selector "${name}"`);
  }
  return (entries) => {
    const found = entries.map((entry) => valuesAt(entry, steps));
    const results = test(found.flat().filter((one) => one !== MISSING)).values();
    // Of a list, one object is enough. A missing key has no value that could be equal.
    return found.map((values) =>
      values.map((one) => (one === MISSING ? negated : results.next().value !== negated)).includes(true),
    );
  };
}

interface Step {
  readonly name: string;
  readonly field: Field;
  /** What an object without this field has. */
  readonly absent: unknown;
}

/** Throws if Consul has no such field. */
function stepsTo(selector: readonly string[], fields: Fields): Step[] {
  let parent: Field = fields;
  return selector.map((name, at) => {
    const field = innerField(parent, name);
    if (field === undefined) throw new FilterError(`Selector "${selector.slice(0, at + 1).join('.')}" is not valid`);
    const absent = isMap(parent) ? MISSING : emptyOf(field);
    parent = field;
    return { name, field, absent };
  });
}

function innerField(field: Field, name: string): Field | undefined {
  if (typeof field === 'string') return undefined;
  if (isMap(field)) return field.values;
  const fields = isList(field) ? field.each : (field as Fields);
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}

function isMap(field: Field): field is { values: Field } {
  return typeof field === 'object' && 'values' in field;
}

function isList(field: Field): field is { each: Fields } {
  return typeof field === 'object' && 'each' in field;
}

function emptyOf(field: Field): unknown {
  if (typeof field !== 'string') return isList(field) ? [] : {};
  return { text: '', int: 0, bool: false, texts: [] }[field];
}

/** Returns all values at the end of the steps: one, unless they lead through a list. */
function valuesAt(entry: unknown, steps: readonly Step[]): unknown[] {
  let found: unknown[] = [entry];
  for (const { name, absent } of steps) {
    found = found.flat().map((one) => {
      if (one === MISSING) return MISSING;
      return Object.hasOwn(one as object, name) ? ((one as Record<string, unknown>)[name] ?? absent) : absent;
    });
  }
  return found;
}

/** Returns undefined if the operator does not work for the type of the field. */
function tested(field: Field, operator: Operator, value: string, of: { name: string; time: Time }): Test | undefined {
  const each =
    (test: (one: never) => boolean): Test =>
    (values) =>
      (values as never[]).map(test);
  const isContainer = field === 'texts' || isMap(field);
  switch (operator) {
    case 'Is Empty':
      return isContainer || isList(field) ? each((one) => Object.keys(one).length === 0) : undefined;
    case 'Matches':
      return field === 'text' ? matching(value, of.time) : undefined;
    case 'In':
      if (isMap(field)) return each((one) => Object.hasOwn(one, value));
      return field === 'text' || isContainer ? each((one: string | string[]) => one.includes(value)) : undefined;
    case 'Equal': {
      if (field !== 'text' && field !== 'int' && field !== 'bool') return undefined;
      const wanted = field === 'text' ? value : coerced(value, field, of.name);
      return each((one) => one === wanted);
    }
  }
}

/** Runs the pattern on all texts at once. */
function matching(pattern: string, time: Time): Test {
  const test = (texts: readonly string[]): readonly boolean[] => {
    const startMs = performance.now();
    try {
      return testPattern(pattern, texts, Math.max(1, Math.ceil(time.leftMs)));
    } catch (error) {
      if (!(error instanceof PatternError)) throw error;
      const quoted = JSON.stringify(pattern);
      throw new FilterError(`Failed to compile regular expression ${quoted}: error parsing regexp: ${error.message}`);
    } finally {
      time.leftMs -= performance.now() - startMs;
    }
  };
  // An invalid pattern is an error also if there is nothing to match.
  test([]);
  return (values) => test(values as readonly string[]);
}

function coerced(value: string, type: 'int' | 'bool', selector: string): number | boolean {
  const refuse = (parser: string, reason: string): never => {
    const quoted = JSON.stringify(value);
    throw new FilterError(
      `Failed to coerce value ${quoted} for selector "${selector}": strconv.${parser}: parsing ${quoted}: ${reason}`,
    );
  };
  if (type === 'bool') return parseGoBoolean(value) ?? refuse('ParseBool', 'invalid syntax');
  const [, sign, digits] = /^([+-]?)(0[xX][\da-fA-F]+|\d+)$/.exec(value) ?? [];
  if (digits === undefined) return refuse('ParseInt', 'invalid syntax');
  const number = BigInt(digits);
  if (number >= INT_LIMIT) return refuse('ParseInt', 'value out of range');
  return sign === '-' ? -Number(number) : Number(number);
}

/**
 * Evaluates filter expressions. Selectors refer to fields in the route's JSON response, and {@link FilterFields}
 * lists the ones that Consul supports. Entries may omit empty fields.
 */
import { PATTERN_TIMEOUT_MS, PatternError, testPattern } from '../../../../lib/go-template/pattern.ts';
import { startCpuTimer } from '../../../../lib/host/cpu-time.ts';
import { parseGoBoolean } from '../../../../lib/text/go-boolean.ts';
import { type Expression, type FilterComparison, FilterError, parseFilter } from './syntax.ts';

/** The type of a field. */
type Field =
  'text' | 'int' | 'bool' | 'texts' | { readonly values: Field } | { readonly each: FilterFields } | FilterFields;

/** Describes an object's fields. `values` denotes a map with arbitrary keys, and `each` denotes a list of objects. */
export interface FilterFields {
  readonly [name: string]: Field;
}

export type EntrySelector = <T extends object>(entries: readonly T[]) => T[];

type Predicate = (value: unknown) => boolean;

/**
 * Total CPU time budget across all calls to one compiled filter. Within each call, the patterns share a shorter timeout.
 */
export const FILTER_BUDGET_MS = 2_000;
/** Sentinel for a key that is absent from a map. */
const MISSING = Symbol('missing');
const INT_LIMIT = 2n ** 63n;

/** Setting up a timeout is expensive, so each pattern is matched against all entries in one batch beforehand. */
interface Pattern {
  readonly source: string;
  readonly steps: readonly Step[];
  readonly results: Map<unknown, boolean>;
}

/**
 * Returns a function that selects the entries matching the expression. An empty expression matches everything.
 * @throws FilterError if the expression is invalid
 */
export function compileFilter(text: string, fields: FilterFields): EntrySelector {
  if (text === '') return (entries) => [...entries];
  const patterns: Pattern[] = [];
  const test = compileExpression(parseFilter(text), fields, patterns);
  let spentMs = 0;
  return (entries) => {
    if (spentMs > FILTER_BUDGET_MS) throw new FilterError(`the filter timed out after ${FILTER_BUDGET_MS} ms`);
    const readCpuMs = startCpuTimer();
    for (const pattern of patterns) runPattern(pattern, entries, PATTERN_TIMEOUT_MS - readCpuMs());
    const selected = entries.filter(test);
    spentMs += readCpuMs();
    return selected;
  };
}

function compileExpression(expression: Expression, fields: FilterFields, patterns: Pattern[]): Predicate {
  if (expression.kind === 'comparison') return compileComparison(expression, fields, patterns);
  if (expression.kind === 'not') {
    const inner = compileExpression(expression.inner, fields, patterns);
    return (entry) => !inner(entry);
  }
  const left = compileExpression(expression.left, fields, patterns);
  const right = compileExpression(expression.right, fields, patterns);
  return expression.kind === 'and' ? (entry) => left(entry) && right(entry) : (entry) => left(entry) || right(entry);
}

function compileComparison(comparison: FilterComparison, fields: FilterFields, patterns: Pattern[]): Predicate {
  const { selector, operator, negated } = comparison;
  const steps = resolveSelector(selector, fields);
  const test = compileOperator(comparison, steps, patterns);
  if (test === undefined) {
    const operatorName = !negated ? operator : operator === 'Is Empty' ? 'Is Not Empty' : `Not ${operator}`;
    throw new FilterError(`Invalid match operator "${operatorName}" for selector "${selector.join('.')}"`);
  }
  // A missing key never matches, so only negated operators succeed.
  const matches: Predicate = (value) => (value === MISSING ? negated : test(value) !== negated);
  return (entry) => anyValueMatches(entry, steps, 0, matches);
}

interface Step {
  readonly name: string;
  readonly field: Field;
  /** The value to use when an object lacks this field. */
  readonly absent: unknown;
}

/** Throws if the selector is not a valid Consul field. */
function resolveSelector(selector: readonly string[], fields: FilterFields): Step[] {
  let parent: Field = fields;
  return selector.map((name, at) => {
    const field = findChildField(parent, name);
    if (field === undefined) throw new FilterError(`Selector "${selector.slice(0, at + 1).join('.')}" is not valid`);
    const absent = isMap(parent) ? MISSING : createZeroValue(field);
    parent = field;
    return { name, field, absent };
  });
}

function findChildField(field: Field, name: string): Field | undefined {
  if (typeof field === 'string') return undefined;
  if (isMap(field)) return field.values;
  const fields = isList(field) ? field.each : (field as FilterFields);
  return Object.hasOwn(fields, name) ? fields[name] : undefined;
}

function isMap(field: Field): field is { values: Field } {
  return typeof field === 'object' && 'values' in field;
}

function isList(field: Field): field is { each: FilterFields } {
  return typeof field === 'object' && 'each' in field;
}

function createZeroValue(field: Field): unknown {
  if (typeof field !== 'string') return isList(field) ? [] : {};
  return { text: '', int: 0, bool: false, texts: [] }[field];
}

/** Whether `test` passes for any value at the end of the path. A path through a list yields several values. */
function anyValueMatches(value: unknown, steps: readonly Step[], depth: number, test: Predicate): boolean {
  if (depth === steps.length || value === MISSING) return test(value);
  if (Array.isArray(value)) return value.some((item) => anyValueMatches(item, steps, depth, test));
  const { name, absent } = steps[depth]!;
  const fields = value as Record<string, unknown>;
  return anyValueMatches(Object.hasOwn(fields, name) ? (fields[name] ?? absent) : absent, steps, depth + 1, test);
}

/** Returns undefined if the operator does not apply to the field's type. */
function compileOperator(
  comparison: FilterComparison,
  steps: readonly Step[],
  patterns: Pattern[],
): Predicate | undefined {
  const { selector, operator, value } = comparison;
  const { field } = steps.at(-1)!;
  const isContainer = field === 'texts' || isMap(field);
  switch (operator) {
    case 'Is Empty':
      return isContainer || isList(field) ? (found) => Object.keys(found as object).length === 0 : undefined;
    case 'Matches': {
      if (field !== 'text') return undefined;
      // An invalid pattern is an error even if there is nothing to match.
      matchAll(value, [], PATTERN_TIMEOUT_MS);
      const results = new Map<unknown, boolean>();
      patterns.push({ source: value, steps, results });
      return (found) => results.get(found) === true;
    }
    case 'In':
      if (isMap(field)) return (found) => Object.hasOwn(found as object, value);
      return field === 'text' || isContainer ? (found) => (found as string | string[]).includes(value) : undefined;
    case 'Equal': {
      if (field !== 'text' && field !== 'int' && field !== 'bool') return undefined;
      const expected = field === 'text' ? value : coerceValue(value, field, selector.join('.'));
      return (found) => found === expected;
    }
  }
}

function runPattern({ source, steps, results }: Pattern, entries: readonly object[], limitMs: number): void {
  const unseen = new Set<string>();
  const collect: Predicate = (value) => {
    if (typeof value === 'string' && !results.has(value)) unseen.add(value);
    return false;
  };
  for (const entry of entries) anyValueMatches(entry, steps, 0, collect);
  const texts = [...unseen];
  const matches = matchAll(source, texts, Math.max(1, Math.ceil(limitMs)));
  for (const [at, text] of texts.entries()) results.set(text, matches[at]!);
}

function matchAll(pattern: string, texts: readonly string[], timeoutMs: number): readonly boolean[] {
  try {
    return testPattern(pattern, texts, timeoutMs);
  } catch (error) {
    if (!(error instanceof PatternError)) throw error;
    const quoted = JSON.stringify(pattern);
    throw new FilterError(`Failed to compile regular expression ${quoted}: error parsing regexp: ${error.message}`);
  }
}

function coerceValue(value: string, type: 'int' | 'bool', selector: string): number | boolean {
  const fail = (parser: string, reason: string): never => {
    const quoted = JSON.stringify(value);
    throw new FilterError(
      `Failed to coerce value ${quoted} for selector "${selector}": strconv.${parser}: parsing ${quoted}: ${reason}`,
    );
  };
  if (type === 'bool') return parseGoBoolean(value) ?? fail('ParseBool', 'invalid syntax');
  const [, sign, digits] = /^([+-]?)(0[xX][\da-fA-F]+|\d+)$/.exec(value) ?? [];
  if (digits === undefined) return fail('ParseInt', 'invalid syntax');
  const number = BigInt(digits);
  if (number >= INT_LIMIT) return fail('ParseInt', 'value out of range');
  return sign === '-' ? -Number(number) : Number(number);
}

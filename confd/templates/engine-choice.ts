/**
 * Detects a template's language when neither the resource nor the file name specifies it (docs/templates.md). A
 * template that parses in only one language uses that language. Plain calls such as `{{getv "/key"}}` parse in both and
 * are treated as Handlebars. Their output can depend on the language, so any change to this rule changes users' files.
 */
import Handlebars from 'handlebars';
import type { Delimiters } from '../../lib/go-template/lexer.ts';
import { checkNestingDepth } from './handlebars-nesting.ts';

export type Engine = 'go' | 'handlebars';
/**
 * `consul` is Go, in consul-template's dialect whatever the file's name. Only --template selects it. Delimiters stand
 * for Go with those delimiters.
 */
export type EngineSetting = Engine | 'consul' | Delimiters;

export const getDelimiters = (engine: EngineSetting | undefined): Delimiters | undefined =>
  typeof engine === 'object' ? engine : undefined;

export const hasHandlebarsExtension = (path: string): boolean => /\.(?:hbs|handlebars)$/.test(path);

/**
 * The helpers that count as plain calls, with their minimum and maximum argument counts. Never add to this list: it
 * could change the detected language of existing templates.
 */
const SHARED_CALLS: Readonly<Record<string, readonly [number, number]>> = {
  ...Object.fromEntries(
    'getvs ls lsdir exists jsonArray base dir name toUpper toLower base64Encode base64Decode parseBool atoi reverse sortByLength not len'
      .split(' ')
      .map((name) => [name, [1, 1]] as const),
  ),
  ...Object.fromEntries(
    'split join contains trimSuffix seq add sub div mod mul ne lt le gt ge lookup'
      .split(' ')
      .map((name) => [name, [2, 2]] as const),
  ),
  getv: [1, 2],
  getenv: [1, 2],
  replace: [4, 4],
  eq: [2, Number.POSITIVE_INFINITY],
  and: [1, Number.POSITIVE_INFINITY],
  or: [1, Number.POSITIVE_INFINITY],
  printf: [1, Number.POSITIVE_INFINITY],
};
/** Helpers that return objects. They are valid as arguments, but Handlebars cannot print the result. */
const OBJECT_CALLS: typeof SHARED_CALLS = {
  get: [1, 1],
  gets: [1, 1],
  json: [1, 1],
  sortKVByLength: [1, 1],
  map: [0, Number.POSITIVE_INFINITY],
};
/** Helpers that return lists, which Handlebars prints with commas and Go in brackets. */
const LIST_CALLS = new Set(['getvs', 'ls', 'lsdir', 'split', 'reverse', 'sortByLength', 'seq', 'jsonArray']);

const FUNCTION_NAMES = Object.keys({ ...SHARED_CALLS, ...OBJECT_CALLS }).join('|');
/** Matches a single backslash before a helper call. Handlebars treats it as an escape and prints the call literally. */
const ESCAPED_CALL = new RegExp(`(?<!\\\\)\\\\(?=\\{\\{\\{?[~#&]?\\s*(?:${FUNCTION_NAMES})\\s+[^\\s}])`, 'g');

/**
 * Doubles the backslashes before calls, so that Handlebars prints them as text: `C:\srv\{{getv "/host"}}`. Other
 * escapes stay unchanged.
 */
export function preserveBackslashes(text: string): string {
  return text.includes('\\{{') ? text.replace(ESCAPED_CALL, '\\\\') : text;
}

const GO_ACTION = /^\{\{-?\s*(?:if|range|with|define)\s/;

type Expression = hbs.AST.Expression;

function isCall(expression: Expression): expression is hbs.AST.SubExpression {
  return expression.type === 'SubExpression' || expression.type === 'MustacheStatement';
}

/** Returns whether a call uses only the verbs %s, %v and %d, with one value per verb. */
function isPlainPrintfCall([format, ...values]: readonly Expression[]): boolean {
  if (format?.type !== 'StringLiteral') return true;
  const verbs = [...(format as hbs.AST.StringLiteral).value.matchAll(/%(.?)/gs)].map(([, verb]) => verb);
  return verbs.every((verb) => /^[svd%]$/.test(verb!)) && verbs.filter((verb) => verb !== '%').length === values.length;
}

function isRenderable(expression: Expression, calls: typeof SHARED_CALLS): boolean {
  if (!isCall(expression)) {
    const { type, parts } = expression as hbs.AST.PathExpression;
    return type !== 'PathExpression' || parts.length === 0;
  }
  const { params } = expression;
  const name = (expression.path as hbs.AST.PathExpression).original;
  const range = Object.hasOwn(calls, name) ? calls[name]! : undefined;
  if (range === undefined || params.length < range[0] || params.length > range[1]) return false;
  if (name === 'printf' && !isPlainPrintfCall(params)) return false;
  return params.every((param) => isRenderable(param, { ...SHARED_CALLS, ...OBJECT_CALLS }));
}

/**
 * Returns the top-level calls of a block-free template that Handlebars can render, or undefined for any other input.
 */
function parsePlainCalls(text: string): readonly hbs.AST.MustacheStatement[] | undefined {
  let body: readonly hbs.AST.Statement[];
  try {
    body = Handlebars.parse(checkNestingDepth(preserveBackslashes(text))).body;
  } catch {
    return undefined;
  }
  const others = body.filter(({ type }) => type !== 'ContentStatement' && type !== 'CommentStatement');
  const calls = others.filter((item): item is hbs.AST.MustacheStatement => item.type === 'MustacheStatement');
  const all = calls.length === others.length && calls.every((call) => isRenderable(call as Expression, SHARED_CALLS));
  return all ? calls : undefined;
}

/** Returns the language of the first syntax element that exists in only one language. */
function detectBySyntax(text: string): Engine | undefined {
  const markers =
    /\{\{(?:(~?(?:[#!>^&{]|\/(?!\*)))|-?\s*(?:\/\*|[$.`]|(?:if|range|with|end|define|template|block|break|continue)\b))/;
  const found = markers.exec(text);
  if (found === null) return undefined;
  return found[1] === undefined ? 'go' : 'handlebars';
}

/** `isGo` indicates whether the text is a valid Go template. */
export function chooseEngine(text: string, isGo: boolean): Engine {
  // Fast path that avoids parsing most Go templates twice.
  if (isGo && GO_ACTION.test(text.slice(text.indexOf('{{')))) return 'go';
  const plain = parsePlainCalls(text) !== undefined;
  if (isGo) {
    // With any other escape, Handlebars would print the template source.
    return plain && !/(?<!\\)\\\{\{/.test(preserveBackslashes(text)) ? 'handlebars' : 'go';
  }
  return detectBySyntax(text) ?? (plain ? 'handlebars' : 'go');
}

/** Explains why the two languages render the text differently, or returns undefined if the output is the same. */
export function describeEngineDifference(text: string): string | undefined {
  if (text.includes('\\\\{{')) return 'two backslashes before {{ render as one in Handlebars but as two in Go';
  const calls = parsePlainCalls(text) ?? [];
  if (calls.some(({ path }) => LIST_CALLS.has((path as hbs.AST.PathExpression).original))) {
    return 'lists render comma-separated in Handlebars but in brackets in Go';
  }
  const hasEscape = (expression: Expression): boolean =>
    isCall(expression)
      ? expression.params.some(hasEscape)
      : expression.type === 'StringLiteral' && (expression as hbs.AST.StringLiteral).value.includes('\\');
  return calls.some((call) => hasEscape(call as Expression))
    ? 'a backslash in a string is literal in Handlebars but starts an escape sequence such as \\n in Go'
    : undefined;
}

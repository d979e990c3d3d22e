/**
 * Handlebars templates with confd's functions. There is no HTML escaping, missing names are errors, inherited
 * properties are not accessible, and values are never parsed as templates. A render is synchronous and reads keys only
 * through its {@link Reader}.
 */
import Handlebars from 'handlebars';
import { GoCallError } from '../../lib/go-template/errors.ts';
import type { TemplateCall, TemplateOutline } from '../../lib/go-template/outline.ts';
import { Output } from '../../lib/go-template/output.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { BadPatternError } from '../../lib/text/glob.ts';
import { sortText } from '../../lib/text/go-path.ts';
import { type KeyPair, ReadError, type Reader } from '../keys/reader.ts';
import { preserveBackslashes } from './engine-choice.ts';
import { formatTime, printf } from './format-helpers.ts';
import { checkNestingDepth } from './handlebars-nesting.ts';
import { getRenderBudget, withBudget } from './render-budget.ts';
import type { RenderInputs } from './render-inputs.ts';
import { findCertificates, listSites } from './route-helpers.ts';
import { listInstances, listServices } from './service-helpers.ts';
import {
  contains,
  createBareRecord,
  expectString,
  HelperError,
  type HelperFunction,
  joinText,
  PRINTED_OBJECT,
  textArity,
  textHelpers,
} from './text-helpers.ts';
import { utilityHelpers } from './utility-helpers.ts';

/**
 * Thrown when a template cannot be parsed or rendered. The message includes the template, position and key, but never a
 * value.
 */
export class TemplateError extends Error {
  override name = 'TemplateError';
  /** Where the render failed. Unlike the message, it contains no path or pattern derived from a value. */
  readonly place: string | undefined;

  constructor(message: string, options?: ErrorOptions & { place: string | undefined }) {
    super(message, options);
    this.place = options?.place;
  }
}

interface RenderState extends RenderInputs {
  readonly keys: Reader;
  /** Values that `set` stores for `var`. */
  readonly variables: Map<string, unknown>;
  /** Length of the output so far. */
  outputLength: number;
}

/** The current render. Renders are synchronous, so there is at most one. */
let activeRender: RenderState | undefined;

function requireActiveRender(name: string): RenderState {
  if (activeRender === undefined) throw new HelperError(`${name}: can only be called during a render`);
  return activeRender;
}

/** Reads keys and charges the cost to the render budget. */
function readKeys<T>(name: string, run: (keys: Reader) => T): T {
  const { keys } = requireActiveRender(name);
  const before = keys.visitedCount;
  const result = run(keys);
  // The reader counts a key that matches a pattern twice.
  const visited = Math.ceil((keys.visitedCount - before) / 2);
  getRenderBudget().spend(Math.max(visited, Array.isArray(result) ? result.length : 0));
  return result;
}

function toPairRecord({ key, value }: KeyPair): object {
  return Object.assign(createBareRecord([]), { key, value });
}

function getv(key: unknown, ...fallback: unknown[]): string {
  const name = expectString('getv', key);
  const value = readKeys('getv', (keys) => keys.value(name));
  if (value !== undefined) return value;
  if (fallback.length > 0) return expectString('getv', fallback[0]);
  throw new ReadError(`getv: key does not exist: ${name}`);
}

function get(key: unknown): object {
  const name = expectString('get', key);
  const value = readKeys('get', (keys) => keys.value(name));
  if (value === undefined) throw new ReadError(`get: key does not exist: ${name}`);
  return toPairRecord({ key: name, value });
}

function getvs(pattern: unknown): string[] {
  const pairs = readKeys('getvs', (keys) => keys.glob(expectString('getvs', pattern)));
  return sortText(pairs.map(({ value }) => value));
}

const storeHelpers: Readonly<Record<string, HelperFunction>> = {
  getv,
  get,
  gets: (pattern) => readKeys('gets', (keys) => keys.glob(expectString('gets', pattern))).map(toPairRecord),
  getvs,
  ls: (path) => readKeys('ls', (keys) => keys.list(expectString('ls', path))),
  lsdir: (path) => readKeys('lsdir', (keys) => keys.listDirectories(expectString('lsdir', path))),
  exists: (key) => readKeys('exists', (keys) => keys.exists(expectString('exists', key))),
};

function setVariable(name: unknown, value: unknown): string {
  requireActiveRender('set').variables.set(expectString('set', name), value);
  return '';
}

function getVariable(name: unknown, ...fallback: unknown[]): unknown {
  const { variables } = requireActiveRender('var');
  const key = expectString('var', name);
  if (variables.has(key)) return variables.get(key);
  if (fallback.length > 0) return fallback[0];
  throw new HelperError(`var: variable ${key} is not set`);
}

function createLookupHelper(name: string, part: string): HelperFunction {
  return (host) =>
    sortText(
      requireActiveRender(name)
        .names.addresses(expectString(name, host))
        .filter((address) => address.includes(part)),
    );
}

/** Functions whose result depends on the render, not only on the arguments. */
const renderHelpers: Readonly<Record<string, HelperFunction>> = {
  set: setVariable,
  var: getVariable,
  datetime: (layout) => formatTime(requireActiveRender('datetime').now, layout),
  lookupIP: createLookupHelper('lookupIP', ''),
  lookupIPV4: createLookupHelper('lookupIPV4', '.'),
  lookupIPV6: createLookupHelper('lookupIPV6', ':'),
};

/**
 * Internal names for helpers that would otherwise shadow data, such as `{{@index}}` or a field named `service`. Only
 * calls are renamed.
 */
const INDEX_HELPER = 'index of';
const RENAMED_HELPERS: Readonly<Record<string, string>> = {
  index: INDEX_HELPER,
  has: 'has item',
  service: 'service instances',
  services: 'service names',
  routes: 'routed sites',
  certificates: 'certificate set',
};
/**
 * Internal name of the helper that starts each program. It charges the program's steps and literal text to the budget.
 */
const BEGIN_HELPER = 'begin program';
/** Internal name of the helper through which every value is printed. */
const PRINT_HELPER = 'print value';

const { index, ...utilities } = Object.fromEntries(Object.entries(utilityHelpers).map(([name, [run]]) => [name, run]));

const helpers: Readonly<Record<string, HelperFunction>> = {
  ...utilities,
  [INDEX_HELPER]: index!,
  ...textHelpers,
  ...storeHelpers,
  ...renderHelpers,
  printf,
};

const arity: Readonly<Record<string, readonly [number, number]>> = {
  ...Object.fromEntries(Object.entries(utilityHelpers).map(([name, [, least, most]]) => [name, [least, most]])),
  ...textArity,
  [INDEX_HELPER]: [2, Number.POSITIVE_INFINITY],
  has: [2, 2],
  services: [0, 0],
  routes: [0, 0],
  certificates: [0, 0],
  getv: [1, 2],
  set: [2, 2],
  var: [1, 2],
  datetime: [0, 1],
  printf: [1, Number.POSITIVE_INFINITY],
};

type Options = Handlebars.HelperOptions & { fn?: Handlebars.TemplateDelegate; inverse?: Handlebars.TemplateDelegate };

/**
 * The block form of a function: iterates over a list, branches on a boolean, and uses any other result as the context.
 */
function renderBlock(context: unknown, result: unknown, options: Options): string {
  if (typeof result === 'boolean') return result ? options.fn(context) : options.inverse(context);
  if (!Array.isArray(result)) return options.fn(result);
  if (result.length === 0) return options.inverse(context);
  const output = new Output();
  // The iterations share a frame, as they do in the built-in `each`.
  const data = Handlebars.createFrame(options.data as object) as Record<string, unknown>;
  result.forEach((item: unknown, index) => {
    data.index = index;
    data.key = index;
    data.first = index === 0;
    data.last = index === result.length - 1;
    output.write(options.fn(item, { data, blockParams: [item, index] }));
  });
  return output.read();
}

/**
 * Wraps a function as a Handlebars helper. With no arguments, a context field of the same name takes precedence:
 * `{{#json (getv "/service")}}{{name}}{{/json}}` prints the service name.
 */
function asHelper(name: string, run: (args: unknown[], hash: object) => unknown): Handlebars.HelperDelegate {
  const [min, max] = arity[name] ?? [1, 1];
  return function (this: unknown, ...all: unknown[]): unknown {
    const options = all.pop() as Options;
    if (all.length === 0 && typeof this === 'object' && this !== null && Object.hasOwn(this, name)) {
      const field = (this as Record<string, unknown>)[name];
      return options.fn === undefined ? field : renderBlock(this, field, options);
    }
    if (all.length < min || all.length > max) {
      throw new HelperError(
        `${name}: wrong number of arguments: expected ${min === max ? min : `${min} to ${max}`}, got ${all.length}`,
      );
    }
    const budget = getRenderBudget();
    budget.spend(1);
    for (const value of all) if (typeof value === 'string') budget.read(value.length);
    const result = run(all, options.hash as object);
    if (typeof result === 'string') budget.chargeString(result.length, 0);
    return options.fn === undefined ? result : renderBlock(this, result, options);
  };
}

/**
 * If the context has a `services` field, `{{#services}}` uses Handlebars' built-in block, which treats null and objects
 * differently.
 */
function wrapServicesHelper(helper: Handlebars.HelperDelegate): Handlebars.HelperDelegate {
  return function (this: unknown, ...all: unknown[]): unknown {
    const [options] = all as [Options];
    const isBlock = all.length === 1 && options.fn !== undefined;
    const isField = isBlock && typeof this === 'object' && this !== null && Object.hasOwn(this, 'services');
    if (!isField) return Reflect.apply(helper, isBlock ? this : undefined, all);
    return environment.helpers.blockHelperMissing!.call(this, (this as { services: unknown }).services, options);
  };
}

/** Below the top level, `{{#routes}}` is Handlebars' built-in block on a field, even if the field is missing. */
function asTopLevelHelper(name: string, run: () => unknown): Handlebars.HelperDelegate {
  const helper = asHelper(name, run);
  return function (this: unknown, ...all: unknown[]): unknown {
    const options = all.at(-1) as Options;
    if (options.fn === undefined) return Reflect.apply(helper, undefined, all);
    if (this === (options.data as { root: unknown }).root) return Reflect.apply(helper, this, all);
    const isField = typeof this === 'object' && this !== null && Object.hasOwn(this, name);
    const field = isField ? (this as Record<string, unknown>)[name] : undefined;
    return environment.helpers.blockHelperMissing!.call(this, field, options);
  };
}

/** Charges text to the budget before it is added to the output. */
function chargeOutput(length: number): void {
  const render = requireActiveRender('template');
  render.outputLength += length;
  getRenderBudget().chargeString(render.outputLength, length);
}

/** Charges one program execution to the budget: a loop iteration, a branch or a partial. */
function chargeProgram(textLength: number): string {
  getRenderBudget().spend(1);
  chargeOutput(textLength);
  return '';
}

/** Returns the text that Handlebars prints for a value. */
function stringifyValue(value: unknown): string {
  if (value === undefined || value === null) return '';
  if (Array.isArray(value)) return joinText(value.map(stringifyValue), ',');
  return typeof value === 'string' ? value : String(value as number | boolean);
}

function print(value: unknown): string {
  getRenderBudget().spend(1);
  const text = stringifyValue(value);
  chargeOutput(text.length);
  return text;
}

function createEnvironment(): typeof Handlebars {
  const environment = Handlebars.create();
  environment.unregisterHelper('log');
  environment.registerHelper(BEGIN_HELPER, chargeProgram);
  environment.registerHelper(PRINT_HELPER, print);
  for (const [name, run] of Object.entries(helpers))
    environment.registerHelper(
      name,
      asHelper(name, (args) => run(...args)),
    );
  environment.registerHelper({
    [RENAMED_HELPERS.has!]: asHelper('has', ([item, within]) => contains('has', within, item)),
    [RENAMED_HELPERS.service!]: asHelper('service', ([name], hash) =>
      listInstances(requireActiveRender('service').services, name, hash),
    ),
    [RENAMED_HELPERS.services!]: wrapServicesHelper(
      asHelper('services', () => listServices(requireActiveRender('services').services)),
    ),
    [RENAMED_HELPERS.routes!]: asTopLevelHelper('routes', () => listSites(requireActiveRender('routes').routes)),
    [RENAMED_HELPERS.certificates!]: asTopLevelHelper('certificates', () =>
      findCertificates(requireActiveRender('certificates').routes),
    ),
  });
  return environment;
}

const environment = createEnvironment();

/** Returns the names of the helpers that templates can call. The reference must describe each of them. */
export function listHelperNames(): string[] {
  const internal = [
    BEGIN_HELPER,
    PRINT_HELPER,
    ...Object.values(RENAMED_HELPERS),
    'helperMissing',
    'blockHelperMissing',
  ];
  return [
    ...Object.keys(environment.helpers).filter((name) => !internal.includes(name)),
    ...Object.keys(RENAMED_HELPERS),
  ];
}

/** Only the text of a template determines which helpers it calls, never the context. */
const knownHelpers = {
  ...Object.fromEntries(Object.keys(environment.helpers).map((name) => [name, true])),
  log: false,
};

const COMPILE_OPTIONS = {
  noEscape: true,
  strict: true,
  knownHelpers,
} as unknown as Parameters<typeof Handlebars.compile>[1];

const RUNTIME_OPTIONS: Handlebars.RuntimeOptions = {
  allowProtoPropertiesByDefault: false,
  allowProtoMethodsByDefault: false,
};

/** Throws if an object was printed, because its text would be meaningless. */
function rejectPrintedObjects(output: string): string {
  const at = output.indexOf(PRINTED_OBJECT);
  if (at < 0) return output;
  const line = output.slice(0, at).split('\n').length;
  throw new HelperError(
    `cannot print an object (line ${line} of the output); print its fields instead, for example {{#json (getv ` +
      '"/key")}}{{name}}{{/json}}',
  );
}

/** Returns the literal names after `{{>`, except those of inline partials. */
export function findPartialNames(text: string): string[] {
  const names = new Set<string>();
  const inline = new Set<string>(['@partial-block']);
  const recordName = (statement: hbs.AST.PartialStatement | hbs.AST.PartialBlockStatement) => {
    if (statement.name.type === 'PathExpression') names.add((statement.name as hbs.AST.PathExpression).original);
  };
  const visitor = new Handlebars.Visitor();
  visitor.PartialStatement = recordName;
  visitor.PartialBlockStatement = (statement) => {
    recordName(statement);
    visitor.accept(statement.program);
  };
  visitor.DecoratorBlock = ({ params, program }) => {
    if (params[0]?.type === 'StringLiteral') inline.add((params[0] as hbs.AST.StringLiteral).value);
    visitor.accept(program);
  };
  try {
    visitor.accept(environment.parse(checkNestingDepth(preserveBackslashes(text))));
  } catch {
    // Compiling the template reports the error.
  }
  return [...names].filter((name) => !inline.has(name));
}

/** Partial sources, keyed by name. */
export type Partials = Readonly<Record<string, string>>;

export class Template {
  readonly #name: string;
  readonly #programs: hbs.AST.Program[] = [];
  readonly #run: Handlebars.TemplateDelegate<object>;
  readonly #partials: Readonly<Record<string, Handlebars.TemplateDelegate>>;

  /** `name` is used in error messages. Throws {@link TemplateError} if the text is not a valid template. */
  constructor(name: string, text: string, partials: Partials = {}) {
    const compile = (label: string, source: string): Handlebars.TemplateDelegate => {
      const program = parse(label, source);
      this.#programs.push(program);
      return environment.compile<object>(program, COMPILE_OPTIONS);
    };
    this.#name = name;
    this.#run = compile(name, text);
    this.#partials = Object.fromEntries(
      Object.entries(partials).map(([partial, source]) => [partial, compile(`${name}: partial ${partial}`, source)]),
    );
  }

  outline(): TemplateOutline {
    const collector = new CallCollector();
    for (const program of this.#programs) collector.accept(program);
    return { calls: collector.calls, fields: new Set() };
  }

  /** Returns the output. Throws {@link TemplateError} for a missing key or name, or an invalid function call. */
  render(keys: Reader, inputs: RenderInputs): string {
    activeRender = { ...inputs, keys, variables: new Map(), outputLength: 0 };
    const context = inputs.item === undefined ? createBareRecord([]) : toPairRecord(inputs.item);
    const options = { ...RUNTIME_OPTIONS, partials: this.#partials };
    try {
      return rejectPrintedObjects(withBudget(() => this.#run(context, options)));
    } catch (error) {
      const known =
        error instanceof ReadError ||
        error instanceof HelperError ||
        error instanceof GoCallError ||
        error instanceof BadPatternError ||
        error instanceof Handlebars.Exception;
      const text = known ? toErrorMessage(error) : `template failed: ${toErrorMessage(error)}`;
      const helper = Object.keys(environment.helpers).find((name) => text.startsWith(`${name}:`));
      const place = helper === undefined ? this.#name : `${this.#name}: ${helper}`;
      throw new TemplateError(`${this.#name}: ${text.replaceAll(PRINTED_OBJECT, 'an object')}`, {
        cause: error,
        place,
      });
    } finally {
      activeRender = undefined;
    }
  }
}

type Call = hbs.AST.MustacheStatement | hbs.AST.BlockStatement | hbs.AST.SubExpression;

function createPath(name: string, loc: hbs.AST.SourceLocation): hbs.AST.PathExpression {
  return { type: 'PathExpression', data: false, depth: 0, parts: [name], original: name, loc };
}

type Path = hbs.AST.PathExpression;

/** Returns a statement that prints the result of a helper with one argument. */
function createHelperStatement(
  name: string,
  value: hbs.AST.Expression,
  strip: hbs.AST.StripFlags,
): hbs.AST.MustacheStatement {
  const { loc } = value;
  const statement = {
    type: 'MustacheStatement',
    path: createPath(name, loc),
    params: [value],
    escaped: false,
    strip,
    loc,
  };
  return statement as unknown as hbs.AST.MustacheStatement;
}

/**
 * Rewrites the AST so that every program and printed value is charged to the budget, and renames helpers to their
 * internal names.
 */
class Rewriter extends Handlebars.Visitor {
  /** Block parameter names currently in scope. */
  readonly #blockParams: string[] = [];

  override Program(program: hbs.AST.Program): void {
    const { body, loc } = program;
    const { blockParams = [] } = program as Partial<hbs.AST.Program>;
    this.#blockParams.push(...blockParams);
    super.Program(program);
    this.#blockParams.length -= blockParams.length;
    const texts = body.filter(({ type }) => type === 'ContentStatement') as hbs.AST.ContentStatement[];
    const length = texts.reduce((sum, { value }) => sum + value.length, 0);
    const size = { type: 'NumberLiteral', value: length, original: length, loc } as hbs.AST.NumberLiteral;
    // Its empty string also stops Handlebars, which joins output with `+`, from adding two numbers.
    body.unshift(createHelperStatement(BEGIN_HELPER, size, { open: false, close: false }));
  }
  override MustacheStatement(statement: hbs.AST.MustacheStatement): void {
    super.MustacheStatement(statement);
    this.#rename(statement);
    const { path, params, hash, loc } = statement;
    if (path.type !== 'PathExpression') return;
    const isCall = params.length > 0 || hash !== undefined || this.#isHelper(path as Path);
    const call = { type: 'SubExpression', path, params, hash, loc } as hbs.AST.SubExpression;
    // A missing name is an error, as it is in a standalone statement.
    const value = isCall ? call : Object.assign(path, { strict: true });
    Object.assign(statement, createHelperStatement(PRINT_HELPER, value, statement.strip), { hash: undefined });
  }
  override BlockStatement(statement: hbs.AST.BlockStatement): void {
    super.BlockStatement(statement);
    this.#rename(statement);
  }
  override SubExpression(expression: hbs.AST.SubExpression): void {
    super.SubExpression(expression);
    this.#rename(expression);
  }
  /** Handlebars treats a single-segment path as a helper call if the name is a known helper. */
  #isHelper({ original, parts, data, depth }: Path): boolean {
    const isSimple = parts.length === 1 && !data && depth === 0 && !/^\.|this\b/.test(original);
    return (
      isSimple && !this.#blockParams.includes(original) && (knownHelpers as Record<string, boolean>)[original] === true
    );
  }
  #rename(call: Call): void {
    const { original } = call.path as hbs.AST.PathExpression;
    if (!Object.hasOwn(RENAMED_HELPERS, original) || (original !== 'index' && this.#blockParams.includes(original)))
      return;
    const isCall = call.params.length > 0 || (arity[original]?.[1] === 0 && call.type !== 'MustacheStatement');
    if (isCall) call.path = createPath(RENAMED_HELPERS[original]!, call.loc);
  }
}

/** Maps the helper names in a rewritten AST to the names that templates use. */
const PUBLIC_NAMES = new Map(listHelperNames().map((name) => [RENAMED_HELPERS[name] ?? name, name]));

/** Reads the rewritten AST, in which calls are already distinct from fields of the same name. */
class CallCollector extends Handlebars.Visitor {
  readonly calls: TemplateCall[] = [];

  override MustacheStatement(statement: hbs.AST.MustacheStatement): void {
    this.#record(statement);
    super.MustacheStatement(statement);
  }
  override BlockStatement(statement: hbs.AST.BlockStatement): void {
    this.#record(statement);
    super.BlockStatement(statement);
  }
  override SubExpression(expression: hbs.AST.SubExpression): void {
    this.#record(expression);
    super.SubExpression(expression);
  }
  #record({ path, params }: Call): void {
    const name = PUBLIC_NAMES.get((path as Path).original);
    const args = params.map((arg) => (arg.type === 'StringLiteral' ? (arg as hbs.AST.StringLiteral).value : undefined));
    if (name !== undefined) this.calls.push({ name, args });
  }
}

function parse(name: string, text: string): hbs.AST.Program {
  try {
    const program = environment.parse(checkNestingDepth(preserveBackslashes(text)));
    new Rewriter().accept(program);
    return program;
  } catch (error) {
    throw new TemplateError(`${name}: ${toErrorMessage(error)}`);
  }
}

/** The Handlebars environment, whose helpers check their argument counts and charge their work to the render budget. */
import Handlebars from 'handlebars';
import { TextCollector } from '../../lib/go-template/text-collector.ts';
import { printf } from './format-helpers.ts';
import { getRenderBudget } from './render-budget.ts';
import { renderHelpers, requireActiveRender, storeHelpers } from './render-helpers.ts';
import { findCertificates, listSites } from './route-helpers.ts';
import { listInstances, listServices } from './service-helpers.ts';
import { contains, HelperError, type HelperFunction, joinText, textArity, textHelpers } from './text-helpers.ts';
import { utilityHelpers } from './utility-helpers.ts';

/**
 * Internal names for helpers that would otherwise shadow data, such as `{{@index}}` or a field named `service`. Only
 * calls are renamed.
 */
const INDEX_HELPER = 'index of';
export const RENAMED_HELPERS: Readonly<Record<string, string>> = {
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
export const BEGIN_HELPER = 'begin program';
/** Internal name of the helper through which every value is printed. */
export const PRINT_HELPER = 'print value';

const { index, ...utilities } = Object.fromEntries(Object.entries(utilityHelpers).map(([name, [run]]) => [name, run]));

const helpers: Readonly<Record<string, HelperFunction>> = {
  ...utilities,
  [INDEX_HELPER]: index!,
  ...textHelpers,
  ...storeHelpers,
  ...renderHelpers,
  printf,
};

export const arity: Readonly<Record<string, readonly [number, number]>> = {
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
  const output = new TextCollector();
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

export const environment = createEnvironment();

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
export const knownHelpers = {
  ...Object.fromEntries(Object.keys(environment.helpers).map((name) => [name, true])),
  log: false,
};

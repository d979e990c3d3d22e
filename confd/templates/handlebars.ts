/**
 * Handlebars templates with confd's functions. There is no HTML escaping, missing names are errors, inherited
 * properties are not accessible, and values are never parsed as templates. A render is synchronous and reads keys only
 * through its {@link TrackingReader}.
 */
import Handlebars from 'handlebars';
import { GoCallError } from '../../lib/go-template/errors.ts';
import type { TemplateOutline } from '../../lib/go-template/outline.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { BadPatternError } from '../../lib/text/glob.ts';
import { ReadError, type TrackingReader } from '../keys/reader.ts';
import { preserveBackslashes } from './engine-choice.ts';
import { environment, knownHelpers } from './handlebars-environment.ts';
import { checkNestingDepth } from './handlebars-nesting.ts';
import { CallCollector, Rewriter } from './handlebars-visitors.ts';
import { withBudget } from './render-budget.ts';
import { toPairRecord, withActiveRender } from './render-helpers.ts';
import type { RenderInputs } from './render-inputs.ts';
import { createBareRecord, HelperError, PRINTED_OBJECT } from './text-helpers.ts';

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
  render(keys: TrackingReader, inputs: RenderInputs): string {
    const context = inputs.item === undefined ? createBareRecord([]) : toPairRecord(inputs.item);
    const options = { ...RUNTIME_OPTIONS, partials: this.#partials };
    try {
      return rejectPrintedObjects(withActiveRender(keys, inputs, () => withBudget(() => this.#run(context, options))));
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
    }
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

/**
 * Go's text/template with the confd and consul-template functions. A template is parsed once and rendered many times.
 * Rendering is synchronous, reads keys only through its context, and aborts if it exceeds its budget (see `Budget`).
 */
import { basename } from 'node:path';
import type { ByteString } from '../../../core/util/bytes.ts';
import { Budget } from '../../../lib/go-template/budget.ts';
import { GoCallError } from '../../../lib/go-template/errors.ts';
import { type ExecutableTemplate, Executor } from '../../../lib/go-template/executor.ts';
import type { Delimiters } from '../../../lib/go-template/lexer.ts';
import { outlineStatements, type TemplateOutline } from '../../../lib/go-template/outline.ts';
import { parseTemplates } from '../../../lib/go-template/parser.ts';
import { createKvPair, type GoValue } from '../../../lib/go-template/values.ts';
import { textToByteString } from '../../../lib/text/byte-text.ts';
import { decryptingFunctions } from './confd-functions.ts';
import { chooseFunctions, isFunction } from './dialects.ts';
import { INCLUDE_DEPTH_MAX } from './include.ts';
import type { RenderContext } from './render-context.ts';
import { toGoValue } from './template-data.ts';

function describeMissingFunction(name: string): string | undefined {
  if (isFunction(name)) return undefined;
  return decryptingFunctions.has(name) ? ': PGP-encrypted values are not supported; store them as plain text' : '';
}

/** Included templates, keyed by filename. */
type Includes = ReadonlyMap<string, GoTemplate>;

export class GoTemplate {
  readonly #template: ExecutableTemplate<RenderContext>;
  readonly #includes: Includes;

  /**
   * `file` is the name to use in error messages. Throws {@link GoTemplateError} with the line and column if the
   * template is invalid.
   */
  constructor(
    file: string,
    source: ByteString,
    includes: Includes = new Map(),
    prefersConsul = false,
    delimiters?: Delimiters,
  ) {
    const name = textToByteString(basename(file));
    const called = new Set<string>();
    const recordCall = (functionName: string): string | undefined => {
      called.add(functionName);
      return describeMissingFunction(functionName);
    };
    const templates = parseTemplates(source, { file, name, delimiters, describeMissingFunction: recordCall });
    this.#template = { file, name, source, templates, functions: chooseFunctions(file, called, prefersConsul) };
    this.#includes = includes;
  }

  /** Returns the output. Throws {@link GoTemplateError} with the position and the expression that failed. */
  render(context: Omit<RenderContext, 'budget' | 'include'>): ByteString {
    const { item, proxy } = context;
    const pair = item && createKvPair(textToByteString(item.key), textToByteString(item.value));
    const dot = pair ?? (proxy && toGoValue(proxy, 'Proxy'));
    return this.#run({ ...context, budget: new Budget() }, dot, 0);
  }

  /** Covers every definition and included file, because a template can compute their names. */
  outline(): TemplateOutline {
    const files = new Set([this, ...this.#includes.values()]);
    return outlineStatements([...files].flatMap((file) => [...file.#template.templates.values()].flat()));
  }

  #run(context: RenderContext, data: GoValue, depth: number): ByteString {
    const includeFile = (name: string, dot: GoValue): ByteString | undefined => {
      if (depth === INCLUDE_DEPTH_MAX) throw new GoCallError(`more than ${INCLUDE_DEPTH_MAX} nested includes`);
      const file = this.#includes.get(name);
      return file === undefined ? undefined : file.#run(context, dot, depth + 1);
    };
    return new Executor(this.#template, { ...context, include: includeFile }).run(data);
  }
}

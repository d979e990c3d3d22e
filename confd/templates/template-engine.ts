/**
 * Compiles template files in either language and adds the language to their errors. The engines are handlebars.ts and
 * go/.
 */

import { GoRejectedError, GoTemplateError } from '../../lib/go-template/errors.ts';
import type { TemplateOutline } from '../../lib/go-template/outline.ts';
import { bytesToText, textToBytes } from '../../lib/text/byte-text.ts';
import type { TrackingReader } from '../keys/reader.ts';
import {
  chooseEngine,
  describeEngineDifference,
  type Engine,
  type EngineSetting,
  getDelimiters,
  hasHandlebarsExtension,
} from './engine-choice.ts';
import { GoTemplate } from './go/template.ts';
import { type Partials, Template, TemplateError } from './handlebars.ts';
import type { RenderInputs } from './render-inputs.ts';
import type { TemplateSources } from './template-sources.ts';

export interface CompiledTemplate {
  readonly engine: Engine;
  /** Set if the template was read from files. */
  readonly sources?: TemplateSources;
  /** Set if the file is valid in both languages but renders differently. */
  readonly warning: string | undefined;
  /** Covers partials and included files too. Computed on the first call, because few templates need it. */
  outline(): TemplateOutline;
  /** Returns the content of the target. Throws {@link TemplateError}. */
  render(keys: TrackingReader, moment: RenderInputs): Buffer;
  /** Given two of its outputs, whether the program `checker` has nothing to find in `after` if it accepts `before`. */
  readonly staysValid?: (before: Buffer, after: Buffer, checker: string) => boolean;
}

const LANGUAGE_LABELS = { go: 'a Go template', handlebars: 'Handlebars' } as const;

/** Rejects UTF-16 text, because its `{{` would not be found. */
function rejectUtf16(path: string, bytes: Buffer): void {
  const mark = bytes.subarray(0, 2).toString('hex');
  if (mark === 'fffe' || mark === 'feff' || bytes.includes('{\0{')) {
    throw new TemplateError(`${path}: the file is encoded as UTF-16; save it as UTF-8`);
  }
}

/** Contents of the files that a Go template includes, by name. */
export type IncludedFiles = ReadonlyMap<string, Buffer>;

function withHint<T>(engine: EngineSetting, run: () => T): T {
  try {
    return run();
  } catch (error) {
    if (!(error instanceof TemplateError || error instanceof GoTemplateError)) throw error;
    const isAboutValues = error instanceof GoRejectedError || error.message.includes('key does not exist');
    if (engine === 'consul' || typeof engine === 'object' || isAboutValues)
      throw new TemplateError(error.message, { cause: error, place: error.place });
    const other = engine === 'go' ? 'handlebars' : 'go';
    const hint =
      `(parsed as ${LANGUAGE_LABELS[engine]}; ` +
      `if the file is ${LANGUAGE_LABELS[other]}, set engine = "${other}" in the resource)`;
    throw new TemplateError(`${error.message} ${hint}`, { cause: error, place: error.place });
  }
}

/** Whether a template has rejected its input with `fail` or `required`. */
export function isValueRejection({ cause }: Error): boolean {
  return cause instanceof GoRejectedError;
}

/** Whether a template has rejected its input with a fixed message, which cannot contain a secret. */
export function isLiteralRejection({ cause }: Error): boolean {
  return cause instanceof GoRejectedError && cause.isLiteral;
}

function parseGo(
  path: string,
  bytes: Buffer,
  files: IncludedFiles,
  engine: EngineSetting | undefined,
): GoTemplate | GoTemplateError {
  const includes = new Map<string, GoTemplate>();
  const parse = (name: string, content: Buffer) =>
    new GoTemplate(name, content.toString('latin1'), includes, engine === 'consul', getDelimiters(engine));
  try {
    const template = parse(path, bytes);
    for (const [name, content] of files) includes.set(name, parse(name, content));
    return template;
  } catch (error) {
    if (error instanceof GoTemplateError) return error;
    throw error;
  }
}

/**
 * Compiles a template file. If `engine` is undefined, it is detected from the file's name or content. `partials` is for
 * Handlebars, and `included` is for Go templates. Throws {@link TemplateError}.
 */
export function compileTemplate(
  path: string,
  bytes: Buffer,
  engine?: EngineSetting,
  partials: Partials = {},
  included: IncludedFiles = new Map(),
): CompiledTemplate {
  rejectUtf16(path, bytes);
  const text = bytesToText(bytes);
  const named = engine ?? (hasHandlebarsExtension(path) ? 'handlebars' : undefined);
  const go = named === 'handlebars' ? undefined : parseGo(path, bytes, included, named);
  const chosen = named ?? chooseEngine(text, go instanceof GoTemplate);
  let outline: TemplateOutline | undefined;
  if (chosen === 'handlebars') {
    const template = withHint(chosen, () => new Template(path, text, partials));
    const differs = go instanceof GoTemplate ? describeEngineDifference(text) : undefined;
    return {
      engine: chosen,
      warning:
        differs === undefined
          ? undefined
          : `this file is valid in both template languages and is parsed as Handlebars: ${differs}; set engine = ` +
            '"go" or "handlebars" in the resource',
      outline: () => (outline ??= template.outline()),
      render: (keys, moment) => textToBytes(withHint(chosen, () => template.render(keys, moment))),
    };
  }
  const template = withHint(chosen, () => {
    if (go instanceof GoTemplate) return go;
    throw go;
  });
  return {
    engine: 'go',
    warning: undefined,
    outline: () => (outline ??= template.outline()),
    render: (keys, moment) =>
      Buffer.from(
        withHint(chosen, () => template.render({ keys, ...moment })),
        'latin1',
      ),
  };
}

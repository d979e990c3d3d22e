/** Turns `--template SRC:DEST[:COMMAND]` into a resource that infers its keys. */
import { resolve } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import { hasHandlebarsExtension } from '../templates/engine-choice.ts';
import { hasPlaceholder } from './resource-fields.ts';
import { parseResourceTable, type Resource, type ResourceSettings } from './template-resource.ts';

export interface TemplateFlag {
  /** Absolute. */
  readonly src: string;
  /** Absolute. */
  readonly dest: string;
  /** Empty if there is none. */
  readonly command: string;
}

/** `source` names the flag or variable in errors. Throws {@link UsageError}. */
export function parseTemplateFlags(texts: readonly string[], source: string): TemplateFlag[] {
  const flags: TemplateFlag[] = [];
  for (const text of texts) {
    const createError = (problem: string) => new UsageError(`${source} ${JSON.stringify(text)}: ${problem}`);
    const [src, dest, ...rest] = text.split(':');
    if (!src || !dest) throw createError('expected SRC:DEST or SRC:DEST:COMMAND');
    const flag = { src: resolve(src), dest: resolve(dest), command: rest.join(':') };
    if (hasPlaceholder(flag.command, 'src')) throw createError('the command cannot use {{src}}; use {{dest}}');
    if (flags.some((other) => other.dest === flag.dest)) throw createError('another template has the same destination');
    flags.push(flag);
  }
  const overwritten = flags.find(({ src }) => flags.some(({ dest }) => dest === src));
  if (overwritten !== undefined)
    throw new UsageError(`${source}: ${overwritten.src} is both a template and a destination; choose another DEST`);
  return flags;
}

export function createFlagResource(
  { src, dest, command }: TemplateFlag,
  settings: Omit<ResourceSettings, 'templateDir'>,
): Resource {
  // There is no field to override language detection with, so only the file name decides.
  const engine = hasHandlebarsExtension(src) ? 'handlebars' : 'consul';
  const table = { template: { src, dest, reload_cmd: command } };
  const resource = parseResourceTable(src, table, { ...settings, templateDir: '/' })[0]!;
  return {
    ...resource,
    id: dest,
    templates: resource.templates.map((each) => ({ ...each, engine, infersKeys: true })),
  };
}

/** Describes a template function. A test renders every example and compares the names with the function tables. */

/** `ctmpl` is a Go template in consul-template's dialect. */
export type TemplateLanguage = 'go' | 'handlebars' | 'ctmpl';

export interface Example {
  readonly templates: Readonly<Partial<Record<TemplateLanguage, string>>>;
  readonly output: string;
}

export interface Usage {
  /** Such as `KEY [DEFAULT]` or `[VALUE...]`. */
  readonly parameters: string;
  readonly description: string;
  readonly example: Example;
}

export interface TemplateFunction extends Usage {
  readonly returns: string;
  /** Set if the function differs in consul-template's dialect. */
  readonly ctmpl?: Usage;
}

export interface FunctionGroup {
  readonly title: string;
  readonly introduction?: string;
  readonly functions: Readonly<Record<string, TemplateFunction>>;
}

export function inBoth(template: string, output: string): Example {
  return inEach(template, template, output);
}

export function inEach(go: string, handlebars: string, output: string): Example {
  return { templates: { go, handlebars }, output };
}

export function inGo(go: string, output: string): Example {
  return { templates: { go }, output };
}

export function inHandlebars(handlebars: string, output: string): Example {
  return { templates: { handlebars }, output };
}

export function inCtmpl(ctmpl: string, output: string): Example {
  return { templates: { ctmpl }, output };
}

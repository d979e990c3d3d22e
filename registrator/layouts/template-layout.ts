/** The `template` layout: Go templates for the key and value, evaluated against the `json` layout's fields. */
import { compileDataTemplate } from '../../lib/go-template/data-template.ts';
import { GoTemplateError } from '../../lib/go-template/errors.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import type { AgentService } from '../service/service.ts';
import type { Layout } from './layout.ts';

const EXAMPLE = '"template:/hosts/{{.name}}/{{.id}}={{.ip}}"';

/** Thrown when a layout cannot encode a service, for example because the template uses a missing attribute. */
export class LayoutError extends Error {
  override name = 'LayoutError';
}

/**
 * Parses `KEY=VALUE`. `fields` returns the service data that is available to the templates.
 * @throws Error if either template is invalid
 */
export function parseTemplateLayout(text: string, fields: (service: AgentService) => object): Layout {
  // An equals sign inside braces is part of a template action.
  const [, keyText = '', valueText = ''] = /^((?:\{\{(?:(?!\}\}).)*\}\}|[^={]|\{(?!\{))+)=(.+)$/s.exec(text) ?? [];
  if (keyText === '') throw new Error(`Expected a key template and a value template, such as ${EXAMPLE}.`);
  const fixed = keyText.split('{{', 1)[0]!;
  const root = fixed.slice(0, fixed.lastIndexOf('/') + 1);
  // The agent lists every key under the fixed prefix, so the prefix must not be the root.
  if (root.replaceAll('/', '') === '')
    throw new Error(`The key template must start with a fixed path, such as ${EXAMPLE}.`);
  const renderKey = compileTemplate('key', keyText);
  const renderValue = compileTemplate('value', valueText);
  return {
    root,
    endsWithId: /\/\{\{-? *\.id *-?\}\}$/.test(keyText),
    attributes: listAttributes(text),
    toKeyValue(service) {
      if (!isUsable(service)) return undefined;
      const data = { ...fields(service), address: formatEndpoint(service) };
      const key = renderKey(data);
      if (/\p{Cc}|\/\/|\/$/u.test(key))
        throw new LayoutError(`the template produces an invalid key: ${JSON.stringify(key)}`);
      return { key, value: renderValue(data) };
    },
  };
}

/** A template that prints or ranges over all attributes names none. */
function listAttributes(text: string): string[] {
  const actions = (text.match(/\{\{.*?\}\}/gs) ?? []).join('');
  // After `with .attrs` or `$a := .attrs`, any field or string may be the name of an attribute.
  const isIndirect = /\battrs\b(?!\.|\s+["`])/.test(actions);
  const names = isIndirect ? /\.(\w+)|["`]([^"`]*)["`]/g : /\battrs(?:\.(\w+)|\s+["`]([^"`]*)["`])/g;
  return Array.from(actions.matchAll(names), ([, field, quoted]) => field ?? quoted!);
}

function compileTemplate(name: string, text: string): (data: object) => string {
  let render: (data: object) => string;
  try {
    render = compileDataTemplate(name, text);
  } catch (error) {
    throw error instanceof GoTemplateError ? new Error(error.message) : error;
  }
  return (data) => {
    let output: string;
    try {
      output = render(data);
    } catch (error) {
      throw error instanceof GoTemplateError ? new LayoutError(error.message) : error;
    }
    if (!output.includes('<no value>')) return output;
    throw new LayoutError(`the ${name} template uses a field that the service does not have`);
  };
}

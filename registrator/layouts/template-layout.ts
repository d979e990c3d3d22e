/** The layout `template`: Go templates for key and value, with the fields of the `json` layout. */
import { dataTemplate } from '../../lib/go-template/data-template.ts';
import { GoTemplateError } from '../../lib/go-template/errors.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import type { Service } from '../service/service.ts';
import type { Layout } from './layout.ts';

const EXAMPLE = '"template:/hosts/{{.name}}/{{.id}}={{.ip}}"';

/** A service that a layout cannot write, for example because it lacks an attribute that the template uses. */
export class LayoutError extends Error {
  override name = 'LayoutError';
}

/**
 * Parses `KEY=VALUE`. `fields` returns what the templates can use of a service.
 * @throws Error that names the mistake
 */
export function templateLayout(text: string, fields: (service: Service) => object): Layout {
  // An equals sign inside of braces belongs to a template.
  const [, keyText = '', valueText = ''] = /^((?:\{\{(?:(?!\}\}).)*\}\}|[^={]|\{(?!\{))+)=(.+)$/s.exec(text) ?? [];
  if (keyText === '') throw new Error(`Expected a key template and a value template, such as ${EXAMPLE}.`);
  const fixed = keyText.split('{{', 1)[0]!;
  const root = fixed.slice(0, fixed.lastIndexOf('/') + 1);
  // The agent reads all keys below the fixed part.
  if (root.replaceAll('/', '') === '')
    throw new Error(`The key template must start with a fixed path, such as ${EXAMPLE}.`);
  const renderKey = compiled('key', keyText);
  const renderValue = compiled('value', valueText);
  return {
    root,
    endsWithId: /\/\{\{-? *\.id *-?\}\}$/.test(keyText),
    pair(service) {
      if (!isUsable(service)) return undefined;
      const data = { ...fields(service), address: formatEndpoint(service) };
      const key = renderKey(data);
      if (/\p{Cc}|\/\/|\/$/u.test(key))
        throw new LayoutError(`the template produces an invalid key: ${JSON.stringify(key)}`);
      return { key, value: renderValue(data) };
    },
  };
}

function compiled(name: string, text: string): (data: object) => string {
  let render: (data: object) => string;
  try {
    render = dataTemplate(name, text);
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

/**
 * Renders short Go templates from untrusted sources with the data of one JSON object. They can call Go's predefined
 * functions and those for text, but cannot read keys, files, DNS names or the environment.
 */
import { byteStringToUtf8, utf8ToByteString } from '../../core/util/bytes.ts';
import { Budget } from './budget.ts';
import { builtins } from './builtins.ts';
import { Executor } from './executor.ts';
import type { GoFunction, KeySource, NameLookups } from './function.ts';
import { parseJson } from './json.ts';
import { parseTemplates } from './parser.ts';
import { textFunctions } from './text-functions.ts';

const functions: ReadonlyMap<string, GoFunction> = new Map(Object.entries({ ...builtins, ...textFunctions }));
const noKeys: KeySource = {
  visited: 0,
  value: () => undefined,
  glob: () => [],
  list: () => [],
  listDirectories: () => [],
};
const noNames: NameLookups = { addresses: () => [], services: () => [] };

/**
 * Returns a function that renders `text` with data. A missing field prints `<no value>`. Both throw GoTemplateError, with
 * `name` in place of a file name.
 */
export function dataTemplate(name: string, text: string): (data: object) => string {
  const source = utf8ToByteString(text);
  const missingFunction = (called: string): string | undefined => (functions.has(called) ? undefined : '');
  const templates = parseTemplates(source, { file: name, name: 'text', missingFunction });
  return (data) => {
    const budget = new Budget();
    const executor = new Executor(
      { file: name, name: 'text', source, templates, functions },
      { keys: noKeys, names: noNames, budget, now: new Date() },
    );
    return byteStringToUtf8(executor.run(parseJson(utf8ToByteString(JSON.stringify(data)), 'object', budget)));
  };
}

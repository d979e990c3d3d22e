/**
 * Renders short, untrusted Go templates against a JSON object. Templates can call Go's built-ins and the string
 * functions, but cannot read keys, files, DNS names or environment variables.
 */
import { byteStringToUtf8, utf8ToByteString } from '../../core/util/bytes.ts';
import { Budget } from './budget.ts';
import { builtins } from './builtins.ts';
import { Executor } from './executor.ts';
import type { GoFunction } from './function.ts';
import { parseJson } from './json.ts';
import { parseTemplates } from './parser.ts';
import { textFunctions } from './text-functions.ts';

const functions: ReadonlyMap<string, GoFunction> = new Map(Object.entries({ ...builtins, ...textFunctions }));

/**
 * Returns a function that renders `text` with the given data. A missing field prints `<no value>`. Both compiling and
 * rendering throw GoTemplateError, with `name` in place of a filename.
 */
export function compileDataTemplate(name: string, text: string): (data: object) => string {
  const source = utf8ToByteString(text);
  const missingFunction = (functionName: string): string | undefined => (functions.has(functionName) ? undefined : '');
  const templates = parseTemplates(source, { file: name, name: 'text', describeMissingFunction: missingFunction });
  return (data) => {
    const budget = new Budget();
    const executor = new Executor({ file: name, name: 'text', source, templates, functions }, { budget });
    return byteStringToUtf8(executor.run(parseJson(utf8ToByteString(JSON.stringify(data)), 'object', budget)));
  };
}

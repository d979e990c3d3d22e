/** Validates template output: checks its format and runs `check_cmd` on the staged file. */

import type { Format } from '../../lib/formats/detect-format.ts';
import { FormatError } from '../../lib/formats/format-error.ts';
import { parseJson } from '../../lib/formats/json.ts';
import { parseToml } from '../../lib/formats/toml.ts';
import { parseYaml } from '../../lib/formats/yaml.ts';
import type { Logger } from '../../lib/log/log.ts';
import { describeCommandFailure, formatCommand, runCommand } from '../../lib/process/command.ts';
import { expandCommandPlaceholders } from '../reload/placeholders.ts';
import { type RedactionPolicy, redactResult } from '../reload/redact-output.ts';
import type { TemplateResource } from '../resources/template-resource.ts';

export class CheckError extends Error {}

const PARSERS: Readonly<Record<Format, (text: string) => unknown>> = {
  json: parseJson,
  toml: parseToml,
  yaml: (text) => [...parseYaml(text)],
};

/** Throws a CheckError if the content is not valid in the resource's output format. */
export function checkFormat({ outputFormat }: TemplateResource, content: Buffer, hasSecret: boolean): void {
  if (outputFormat === undefined) return;
  try {
    PARSERS[outputFormat](content.toString());
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    const reason = hasSecret
      ? `line ${error.line}; error details are hidden because they may contain a secret`
      : error.message;
    throw new CheckError(`the output is not valid ${outputFormat.toUpperCase()}: ${reason}`);
  }
}

/** Rejects with a CheckError if the command fails. */
export async function checkFile(
  { checkCommand, checkTimeoutMs, dest }: TemplateResource,
  staged: string,
  settings: RedactionPolicy & { readonly log: Logger },
  signal: AbortSignal,
): Promise<void> {
  if (checkCommand === undefined) return;
  const command = expandCommandPlaceholders(checkCommand, { src: staged, dest });
  const result = redactResult(await runCommand(command, checkTimeoutMs, signal), settings);
  settings.log.debug({ command: formatCommand(command), ...result }, 'check');
  if (!result.ok) throw new CheckError(describeCommandFailure(formatCommand(checkCommand), result));
}

/**
 * A renderer with a key file does not repeat what commands and services say. They quote files in any form, also the files
 * of other resources and earlier versions.
 */
import type { CommandResult } from '../../lib/process/command.ts';

export interface Secrecy {
  /** Whether any target may have an opened secret. */
  readonly hasSecrets: boolean;
}

const HIDDEN = '(output hidden because it may contain a secret)';

export function shownOutput(output: string, { hasSecrets }: Secrecy): string {
  return hasSecrets && output.trim() !== '' ? HIDDEN : output;
}

export function shownResult(result: CommandResult, secrecy: Secrecy): CommandResult {
  return { ...result, output: shownOutput(result.output, secrecy) };
}

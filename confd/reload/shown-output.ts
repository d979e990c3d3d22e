/**
 * A renderer with a key file redacts the output of commands and services, because it can quote files in any form,
 * including other resources' files and earlier versions.
 */
import type { CommandResult } from '../../lib/process/command.ts';

export interface Secrecy {
  /** Whether any target may contain a decrypted secret. */
  readonly hasSecrets: boolean;
}

const HIDDEN = '(output hidden because it may contain a secret)';

export function shownOutput(output: string, { hasSecrets }: Secrecy): string {
  return hasSecrets && output.trim() !== '' ? HIDDEN : output;
}

export function shownResult(result: CommandResult, secrecy: Secrecy): CommandResult {
  return { ...result, output: shownOutput(result.output, secrecy) };
}

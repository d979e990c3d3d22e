/**
 * A renderer with a key file redacts the output of commands and services, because it can quote files in any form,
 * including other resources' files and earlier versions.
 */
import type { CommandResult } from '../../lib/process/command.ts';

export interface RedactionPolicy {
  /** Whether any target may contain a decrypted secret. */
  readonly hasSecrets: boolean;
}

const REDACTED_OUTPUT = '(output hidden because it may contain a secret)';

export function redactOutput(output: string, { hasSecrets }: RedactionPolicy): string {
  return hasSecrets && output.trim() !== '' ? REDACTED_OUTPUT : output;
}

export function redactResult(result: CommandResult, policy: RedactionPolicy): CommandResult {
  return { ...result, output: redactOutput(result.output, policy) };
}

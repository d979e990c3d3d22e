/** The probe of `--check-cmd`. */
import type { Logger } from '../lib/log/log.ts';
import { runCommand } from '../lib/process/command.ts';
import type { Probe } from './check.ts';

/** One run of a wrapped command. */
export interface CommandRun {
  readonly env: NodeJS.ProcessEnv;
  readonly log: Logger;
}

/** Maximum number of characters of a failed check's output in the log. */
const OUTPUT_CHARS_MAX = 1_000;

/**
 * Passes if the command exits with status 0. Its text and output can contain the secrets in `env`, and a probe's text
 * and errors are published, so the output goes only to the log.
 */
export function shellProbe(command: string, { env, log }: CommandRun): Probe {
  let lastFailure: string | undefined;
  return {
    text: '--check-cmd',
    async run(timeoutMs, signal) {
      // Checks repeat, so background processes that hold the output open would otherwise pile up.
      const options = { env, killGraceMs: 0, waitForOutput: true };
      const { ok, exit, outcome, output } = await runCommand(command, timeoutMs, signal, options);
      if (!ok && outcome !== lastFailure && !signal?.aborted)
        log.info({ outcome, output: output.slice(0, OUTPUT_CHARS_MAX).trim() }, '--check-cmd did not pass');
      lastFailure = ok ? undefined : outcome;
      // The error's code shows whether this host has run out of resources, which is no fault of the command.
      if (exit?.kind === 'not started') throw exit.error;
      if (!ok) throw new Error(outcome);
    },
  };
}

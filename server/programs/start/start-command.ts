/**
 * Shared runner for long-running commands whose only subcommand is `start`: `roster gateway` and `roster grpc-proxy`.
 */

import { UsageError } from '../../../core/util/usage-error.ts';
import { waitForAbort } from '../../../lib/async/wait.ts';

export interface StartCommand {
  /** The command name that follows `roster`. */
  readonly name: string;
  readonly help: string;
  /** Resolves to a stop function once connections are being accepted. */
  start(flags: readonly string[]): Promise<() => Promise<void>>;
}

/**
 * Resolves to the exit code once `signal` is aborted and everything is closed. Throws UsageError or RosterError. Calls
 * `onReady` once connections are being accepted.
 */
export async function runStartCommand(
  { name, help, start }: StartCommand,
  args: readonly string[],
  signal: AbortSignal,
  onReady: () => void = () => {},
): Promise<number> {
  const [subcommand, ...flags] = args;
  if (subcommand === undefined || args.some((arg) => /^--?(?:help|h)$/.test(arg))) {
    process.stdout.write(help);
    return 0;
  }
  if (subcommand !== 'start')
    throw new UsageError(`unknown command ${JSON.stringify(subcommand)}; use: roster ${name} start`);
  const stop = await start(flags);
  onReady();
  await waitForAbort(signal);
  await stop();
  return 0;
}

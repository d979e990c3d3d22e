/** Commands whose only word is `start`, and which run until they are stopped: `roster gateway` and `roster grpc-proxy`. */

import { UsageError } from '../../../core/util/usage-error.ts';
import { aborted } from '../../../lib/host/wait.ts';

export interface StartCommand {
  /** The word after `roster`. */
  readonly name: string;
  readonly help: string;
  /** Resolves when connections are accepted, with a function that stops everything. */
  start(flags: readonly string[]): Promise<() => Promise<void>>;
}

/**
 * Resolves with the exit code once `signal` has fired and everything is closed. Throws UsageError or RosterError. Calls
 * `onReady` when connections are accepted.
 */
export async function runStartCommand(
  { name, help, start }: StartCommand,
  args: readonly string[],
  signal: AbortSignal,
  onReady: () => void = () => {},
): Promise<number> {
  const [word, ...flags] = args;
  if (word === undefined || args.some((arg) => /^--?(?:help|h)$/.test(arg))) {
    process.stdout.write(help);
    return 0;
  }
  if (word !== 'start') throw new UsageError(`unknown command ${JSON.stringify(word)}; use: roster ${name} start`);
  const stop = await start(flags);
  onReady();
  await aborted(signal);
  await stop();
  return 0;
}

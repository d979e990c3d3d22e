#!/usr/bin/env node
/** Entry point for rosterctl. Calls run.ts and exits when the command finishes. */
import type { Writable } from 'node:stream';
import { takeEnvironment } from '../client/flags/token-variable.ts';
import { handleOutputErrors } from '../lib/cli/standard-streams.ts';
import { listStopSignals, onStopRequest, signalToExitCode } from '../lib/process/stop-requests.ts';
import { run } from './cli/run.ts';
import { CommandError, Exit } from './context/context.ts';
import { recoverRawInput } from './input/raw-input.ts';

/** Timeout for cleanup after a signal, such as releasing a lock. */
const SHUTDOWN_TIMEOUT_MS = 7_000;

const interruptController = new AbortController();
const interrupt = (count: number, name: NodeJS.Signals) => {
  // A second signal exits immediately.
  if (count > 1) process.exit(signalToExitCode(name));
  interruptController.abort();
  setTimeout(() => process.exit(Exit.INTERRUPTED), SHUTDOWN_TIMEOUT_MS).unref();
};
// rosterctl has nothing to reload, so SIGHUP always stops the command, even without a terminal.
onStopRequest(interrupt, { names: listStopSignals(true) });
handleOutputErrors('Error');

// This exit code applies if the event loop drains before the command finishes, which would be a bug.
process.exitCode = 1;
// The standalone binary bundles this file as CommonJS, which does not support top-level `await`.
void main().then(async (code) => {
  // Exit explicitly once all output is flushed, so that a leftover timer or connection cannot keep the process alive.
  await Promise.all([process.stdout, process.stderr].map(flush));
  process.exit(code);
});

async function main(): Promise<number> {
  const { stdin, stdout, stderr } = process;
  try {
    const { args, env } = recoverRawInput(process.argv.slice(2), takeEnvironment());
    return await run(args, { stdin, stdout, stderr, env, signal: interruptController.signal });
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    stderr.write(`Error: ${error.message}\nhint: ${error.hint}\n`);
    return error.exitCode;
  }
}

function flush(stream: Writable): Promise<void> {
  return new Promise((resolve) => {
    stream.write('', () => resolve());
  });
}

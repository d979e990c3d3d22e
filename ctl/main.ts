#!/usr/bin/env node
/** The rosterctl program: calls run.ts, and exits when the command has ended. */
import type { Writable } from 'node:stream';
import { exitCodeOf, onStopRequest, stopSignals } from '../lib/host/stop-requests.ts';
import { run } from './cli/run.ts';
import { CommandError, Exit } from './context/context.ts';
import { exactInput } from './input/raw-input.ts';

/** Time limit for cleaning up after a signal, for example for releasing a lock. */
const FAREWELL_MS = 7_000;

const interrupted = new AbortController();
const interrupt = (count: number, name: NodeJS.Signals) => {
  // A second request ends the process at once.
  if (count > 1) process.exit(exitCodeOf(name));
  interrupted.abort();
  setTimeout(() => process.exit(Exit.INTERRUPTED), FAREWELL_MS).unref();
};
// Without a terminal there is nothing to read again: SIGHUP always ends a command.
onStopRequest(interrupt, { names: stopSignals(true) });
// The reader of our output has gone (`rosterctl get ... | head`): nothing left to do.
process.stdout.on('error', () => process.exit(0));

// Counts if nothing is left to wait for although the command has not ended, which is a bug.
process.exitCode = 1;
// The executable file contains this as a CommonJS module, where `await` is not possible.
void main().then(async (code) => {
  // Exits explicitly once all output is written, so that a leftover timer or connection cannot keep the process alive.
  await Promise.all([process.stdout, process.stderr].map(written));
  process.exit(code);
});

async function main(): Promise<number> {
  const { stdin, stdout, stderr } = process;
  try {
    const { args, env } = exactInput(process.argv.slice(2), process.env);
    return await run(args, { stdin, stdout, stderr, env, signal: interrupted.signal });
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    stderr.write(`Error: ${error.message}\nhint: ${error.hint}\n`);
    return error.exitCode;
  }
}

function written(stream: Writable): Promise<void> {
  return new Promise((resolve) => {
    stream.write('', () => resolve());
  });
}

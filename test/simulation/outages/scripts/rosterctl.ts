/** Runs the real `rosterctl config` commands. ctl/cli/run.ts would import them at an arbitrary virtual time. */
import type { Writable } from 'node:stream';
import { Command } from 'commander';
import { Client } from '../../../../client/etcd/client.ts';
import { RosterError } from '../../../../core/errors.ts';
import { addConfigCommand } from '../../../../ctl/commands/config/command.ts';
import { CommandError, Context, Exit, type Globals, type Io } from '../../../../ctl/context/context.ts';
import { ENDPOINTS } from '../system/store.ts';

export interface CommandResult {
  readonly code: number;
  readonly stdout: string[];
  readonly error: string | undefined;
}

class SimulatedContext extends Context {
  override createClient(): Client {
    return new Client({ endpoints: ENDPOINTS, author: 'operator' });
  }
}

export async function runConfigCommand(args: readonly string[], format: 'simple' | 'json'): Promise<CommandResult> {
  let output = '';
  const stdout = { write: (bytes: Uint8Array) => (output += Buffer.from(bytes).toString()) } as unknown as Writable;
  const stderr = { write: () => true } as unknown as Writable;
  const context = new SimulatedContext({ stdout, stderr, env: {}, signal: new AbortController().signal } as Io);
  context.globals = { format, message: 'scripted', author: 'operator', credentials: {} } as Globals;
  const program = new Command('rosterctl').exitOverride().configureOutput({ writeErr() {} });
  addConfigCommand(program, context);
  const toResult = (code: number, error?: string) => ({ code, stdout: output.split('\n').filter(Boolean), error });
  try {
    await program.parseAsync(['config', ...args], { from: 'user' });
    return toResult(context.exitCode ?? Exit.OK);
  } catch (error) {
    if (error instanceof CommandError) return toResult(error.exitCode, error.message);
    if (error instanceof RosterError) return toResult(Exit.ERROR, error.message);
    throw error;
  } finally {
    context.close();
  }
}

/** Runs the user's DNS hook as lego's `exec` provider does: `HOOK present|cleanup FQDN VALUE`. */
import { accessSync, constants, statSync } from 'node:fs';
import { formatCommand, runCommand } from '../process/command.ts';
import { HOOK_TIMEOUT_MS, type HookVerb, type TxtRecord } from './dns-challenge.ts';

/** These may hold the credentials for the store. */
const OWN_VARIABLE = /^(?:CONFD|ETCDCTL|ROSTER)_/;

/** Returns why the hook cannot be run. */
export function checkHook(path: string): string | undefined {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile() ? undefined : `${path} is not a file`;
  } catch (error) {
    return `cannot run ${path} (${(error as NodeJS.ErrnoException).code}); it must be an executable file`;
  }
}

/** Resolves with the reason if the hook fails. The output is discarded, because it may contain the provider's credentials. */
export async function runHook(
  path: string,
  verb: HookVerb,
  { name, value }: TxtRecord,
  signal: AbortSignal,
): Promise<string | undefined> {
  const command = [path, verb, `${name}.`, value];
  const env = Object.fromEntries(Object.entries(process.env).filter(([variable]) => !OWN_VARIABLE.test(variable)));
  const { ok, outcome } = await runCommand(command, HOOK_TIMEOUT_MS, signal, { env, diesWithParent: true });
  if (ok) return undefined;
  const undo = verb === 'present' ? ', and then the same with cleanup' : '';
  return `the DNS hook failed (${outcome}); to see its output, run ${formatCommand(command)}${undo}`;
}

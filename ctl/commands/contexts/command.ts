/** Defines `login`, `logout` and the `context` subcommands. */
import type { Command } from 'commander';
import { getContext, readContextFile, type SavedContext, updateContextFile } from '../../connection/context-file.ts';
import type { Context } from '../../context/context.ts';
import { printColumns } from '../../output/columns.ts';
import { isJson } from '../services/format.ts';
import { logIn } from './login.ts';
import { logOut } from './logout.ts';
import { warnIfOverridden } from './overrides.ts';

const LOGIN_HELP = `
Asks for a password or token, unless the global flags provide a credential. A
password is never saved: it is exchanged for a token that lasts 30 days or until
the password changes. The context also holds the endpoints, a copy of --cacert,
and the paths of --cert and --key. Without endpoints, renews a saved context.

Contexts are saved in $XDG_CONFIG_HOME/roster/contexts.json (by default under
~/.config). Commands ignore them if endpoints are set by a flag or variable.

Example:
  $ rosterctl login https://10.0.0.1:2379 --cacert ca.pem --name production`;

export function addContextCommands(program: Command, context: Context): void {
  program
    .command('login [endpoints...]')
    .description('Logs in to a cluster and saves it as the current context')
    .option('--name <name>', "context name (default: the first endpoint's host and port)")
    .addHelpText('after', LOGIN_HELP)
    .action((endpoints: string[], { name }: { name?: string }) => logIn(context, endpoints, name));
  program
    .command('logout')
    .description('Removes the credential from the current context')
    .addHelpText(
      'after',
      '\nA token that was obtained with a password is also revoked. Exits with code 1 if\nthat fails. The endpoints and the CA stay saved for the next login.',
    )
    .action(() => logOut(context));
  const group = program.command('context').description('Lists, selects and deletes saved contexts');
  group
    .command('list')
    .description('Lists the saved contexts, and marks the current one')
    .action(() => listContexts(context));
  group
    .command('use <name>')
    .description('Sets the current context')
    .action((name: string) => useContext(context, name));
  group
    .command('delete <name>')
    .description('Deletes a context without contacting its cluster')
    .action((name: string) => deleteContext(context, name));
}

function listContexts(context: Context): void {
  const { current, contexts } = readContextFile(context.io.env);
  const rows = contexts.map((saved) => ({
    name: saved.name,
    current: saved.name === current,
    endpoints: saved.endpoints,
    user: saved.user ?? null,
    credential: describeCredential(saved),
    expires: saved.expires ?? null,
  }));
  if (isJson(context)) context.print(JSON.stringify(rows));
  else if (rows.length === 0) context.print('No contexts found. Create one with rosterctl login.');
  else {
    printColumns(
      context,
      [
        { title: 'CURRENT', cell: (row) => (row.current ? '*' : undefined) },
        { title: 'NAME', cell: (row) => row.name },
        { title: 'USER', cell: (row) => row.user ?? undefined },
        { title: 'CREDENTIAL', cell: (row) => row.credential },
        { title: 'EXPIRES', cell: (row) => row.expires?.slice(0, 10), isOptional: true },
        { title: 'ENDPOINTS', cell: (row) => row.endpoints.join(', ') },
      ],
      rows,
    );
  }
  warnIfOverridden(context);
}

function describeCredential({ token, cert }: SavedContext): 'token' | 'certificate' | 'none' {
  if (token !== undefined) return 'token';
  return cert === undefined ? 'none' : 'certificate';
}

async function useContext(context: Context, name: string): Promise<void> {
  await updateContextFile(context.io.env, (file) => ({ ...file, current: getContext(file, name).name }));
  context.print(`Switched to context "${name}".`);
  warnIfOverridden(context);
}

async function deleteContext(context: Context, name: string): Promise<void> {
  const before = readContextFile(context.io.env);
  const { ownsToken, expires } = getContext(before, name);
  await updateContextFile(context.io.env, (file) => ({
    ...file,
    current: file.current === name ? undefined : file.current,
    contexts: file.contexts.filter((saved) => saved.name !== name),
  }));
  context.print(`Deleted context "${name}".`);
  if (ownsToken && Date.parse(expires ?? '') > Date.now())
    context.warn(`Warning: its token was not revoked, and expires at ${expires}`);
  if (before.current === name)
    context.warn('Warning: there is no current context now; select one with rosterctl context use');
}

/** service: commands about the instances of a service. */
import type { Command } from 'commander';
import { forgetInstances } from '../../client/holds/forget.ts';
import { CommandError, type Context, Exit } from '../context.ts';
import { unsupported } from '../output/print.ts';

export function addServiceCommand(program: Command, context: Context): void {
  program
    .command('service')
    .description('Manages the instances of a service')
    .command('forget <name> [id]')
    .description('Releases held instances in every reader')
    .addHelpText(
      'after',
      '\nAffects only instances that have already expired. Exits with code 1 if the given\nID is not one of them.\n\n' +
        'Example:\n  $ rosterctl service forget web',
    )
    .action((name: string, id: string | undefined) => forget(context, name, id));
}

async function forget(context: Context, name: string, id: string | undefined): Promise<void> {
  const { format } = context.globals;
  if (format !== 'simple' && format !== 'json') throw unsupported(format);
  if ([name, id].some((part) => part === '' || part?.includes('/'))) {
    throw new CommandError('the service name and ID must not be empty or contain slashes', Exit.BAD_ARGUMENTS);
  }
  const { forgotten, registered } = await forgetInstances(context.client, name, id, context.call);
  const quote = (text: string): string => JSON.stringify(text);
  if (id !== undefined && forgotten.length === 0) {
    throw new CommandError(
      registered.length > 0
        ? `${quote(id)} is still registered; drain it or stop its agent instead`
        : `${quote(name)} has no expired instance ${quote(id)}; after a restore or rebuild, omit the ID`,
    );
  }
  if (format === 'json') context.print(JSON.stringify({ service: name, forgotten, registered }));
  else if (forgotten.length === 0) context.print(`The store has no record of expired instances of ${quote(name)}.`);
  else for (const each of forgotten) context.print(`Forgot ${quote(each)}.`);
}

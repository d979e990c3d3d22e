/** Defines the `token` subcommands. */
import { type Command, Option } from 'commander';
import type { Context } from '../../context/context.ts';
import { addPresetFlags } from '../../etcdctl/v3/preset-flags.ts';
import { type CreateFlags, createToken } from './create.ts';
import { listTokens } from './list.ts';
import { revokeToken } from './revoke.ts';

const CREATE_HELP = `
Prints the secret to standard output. It cannot be shown again. The token has
its user's current permissions. --preset creates that user, without a password,
and names it after the token unless --user is set. Requires the root role.

To authenticate with --user as well, put that flag before "token".

Examples:
  $ rosterctl token create deploy-web --preset publisher --prefix /config/web/ \\
      --ttl 90d > deploy-web.token
  $ rosterctl token create alice-laptop --user alice`;

const REVOKE_HELP = `
Also ends the streams and logins that use the token. Tokens that it created keep
working, and are listed so that you can review them.`;

export function addTokenCommands(program: Command, context: Context): void {
  const token = program.command('token').description('Creates, lists and revokes tokens');
  addPresetFlags(token.command('create <name>').option('--user <name>', 'user whose permissions the token has'))
    // The global --user would consume the flag above, so selectApi renames it to this one.
    .addOption(new Option('--token-user <name>').hideHelp())
    .option('--ttl <duration>', 'lifetime, such as 12h or 90d; 0 for no expiry (default: 0)')
    .description('Creates a token and prints its secret')
    .addHelpText('after', CREATE_HELP)
    .action((name: string, flags: CreateFlags) => createToken(context, name, flags));
  token
    .command('list')
    .description('Lists tokens with their expiry and approximate last use')
    .option('--all', 'include expired and revoked tokens')
    .action(({ all }: { all?: boolean }) => listTokens(context, all === true));
  token
    .command('revoke <name>')
    .description('Revokes a token')
    .addHelpText('after', REVOKE_HELP)
    .action((name: string) => revokeToken(context, name));
}

/** Defines the `token` subcommands. */
import { type Command, Option } from 'commander';
import { JOIN_HOSTS_DEFAULT } from '../../../core/auth/credential-rules.ts';
import type { Context } from '../../context/context.ts';
import { addPresetFlags } from '../../etcdctl/v3/preset-flags.ts';
import { createIntegerParser } from '../../input/numbers.ts';
import { type CreateFlags, createToken } from './create.ts';
import { listHosts } from './hosts.ts';
import { listTokens } from './list.ts';
import { type ReopenFlags, reopenToken } from './reopen.ts';
import { revokeHostCredential, revokeToken } from './revoke.ts';

const CREATE_HELP = `
Prints the secret to standard output. It cannot be shown again. The token has
its user's current permissions. --preset creates that user, without a password,
and names it after the token unless --user is set. Requires the root role.

A join token can only enroll hosts, which then act as its user. Pass it to
roster init or a program with --join-file. Keep the file, for token reopen.

To authenticate with --user as well, put that flag before "token".

Examples:
  $ rosterctl token create deploy-web --preset publisher --prefix /config/web/ \\
      --ttl 90d > deploy-web.token
  $ rosterctl token create alice-laptop --user alice
  $ rosterctl token create web --join --preset agent --service web > web.token`;

const REOPEN_HELP = `
Use it when doctor lists hosts that cannot enroll, as after a restore. The hosts
retry by themselves. If the cluster has lost the token's user too, add the
--preset flags with which you created the token. A revoked token stays revoked.

Example:
  $ rosterctl token reopen web.token`;

const HOSTS_HELP = `
An agent enrolls as NODE, and other programs as NODE/PROGRAM-ID. Each counts
toward the join token's host limit. Revoke a whole node with "rosterctl node
revoke", or one program with "rosterctl token revoke HOST --pool POOL".`;

const REVOKE_HELP = `
Tokens that it created keep working, and are listed so that you can review them.

With --pool, revokes the credential of one program, such as one that is retired
or has changed pools. "rosterctl token hosts" lists the names and pools.`;

export function addTokenCommands(program: Command, context: Context): void {
  const token = program.command('token').description('Creates, lists and revokes tokens');
  addPresetFlags(token.command('create <name>').option('--user <name>', 'user whose permissions the token has'))
    // The global --user would consume the flag above, so selectApi renames it to this one.
    .addOption(new Option('--token-user <name>', 'alias for --user').hideHelp())
    .option('--ttl <duration>', 'lifetime, such as 12h or 90d; 0 for no expiry (default: 0, or 24h with --join)')
    .option('--join', 'create a join token, with which hosts enroll')
    .option(
      '--max-hosts <n>',
      `number of hosts that may be enrolled at once (default: ${JOIN_HOSTS_DEFAULT})`,
      createIntegerParser('max-hosts'),
    )
    .option('--join-endpoints <list>', "addresses at which hosts reach the cluster (default: the members' client URLs)")
    .description('Creates a token and prints its secret')
    .addHelpText('after', CREATE_HELP)
    .action((name: string, flags: CreateFlags) => createToken(context, name, flags));
  token
    .command('list')
    .description('Lists tokens with their expiry and approximate last use')
    .option('--all', 'include expired and revoked tokens')
    .action(({ all }: { all?: boolean }) => listTokens(context, all === true));
  token
    .command('hosts')
    .description('Lists enrolled hosts and revoked nodes')
    .addHelpText('after', HOSTS_HELP)
    .action(() => listHosts(context));
  addPresetFlags(token.command('reopen <file>'))
    .option('--ttl <duration>', 'lifetime from now; 0 for no expiry (default: 24h, or what is left if that is longer)')
    .option('--max-hosts <n>', 'new host limit', createIntegerParser('max-hosts'))
    .description('Makes the token in a join file valid again')
    .addHelpText('after', REOPEN_HELP)
    .action((path: string, flags: ReopenFlags) => reopenToken(context, path, flags));
  token
    .command('revoke <name>')
    .description('Revokes a token, and ends its streams and logins')
    .option('--pool <user>', 'revoke the host credential with this name and pool instead')
    .addHelpText('after', REVOKE_HELP)
    .action((name: string, { pool }: { pool?: string }) =>
      pool === undefined ? revokeToken(context, name) : revokeHostCredential(context, name, pool),
    );
}

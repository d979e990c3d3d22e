/** The top-level help for API 3. Uses only the catalog's descriptions, so that it loads no command module. */
import type { Command, Help } from 'commander';
import { TUTORIAL_HELP } from '../../server/config/tutorial.ts';
import type { CommandGroup } from './command-group.ts';

/** Command names by heading, starting with the tasks that most users need. */
const COMMANDS_BY_TASK: Readonly<Record<string, readonly string[]>> = {
  'Services and routes': ['service', 'deploy', 'node', 'route', 'certificate', 'failing', 'events'],
  Configuration: ['config', 'apply', 'diff', 'history', 'restore'],
  Keys: ['get', 'put', 'del', 'watch', 'du', 'export', 'import', 'txn', 'lease', 'lock', 'elect'],
  'Access control': ['login', 'logout', 'context', 'token', 'user', 'role', 'auth'],
  'Cluster and backups': ['doctor', 'top', 'endpoint', 'member', 'backup', 'snapshot', 'migrate'],
  'About rosterctl': ['options', 'completion', 'version'],
  'etcd maintenance': ['alarm', 'compaction', 'defrag', 'move-leader', 'downgrade', 'hashkv', 'check', 'make-mirror'],
};

const EXAMPLES = `Examples:
  $ rosterctl service list
  $ rosterctl route list
  $ rosterctl config publish /config/web/ pool=10 -m "Larger pool"
  $ rosterctl --endpoints a:2379,b:2379,c:2379 doctor`;

const HINTS = `Run "rosterctl COMMAND --help" to list a command's subcommands and flags.
Run "rosterctl options" to list the global flags.
Run "rosterctl --api 2 --help" to list the etcd v2 commands (set, ls, mk, ...).
Run "roster --help" to set up or run an agent, load balancer or cluster member.`;

export function formatTopLevelHelp(program: Command, groups: readonly CommandGroup[], helper: Help): string {
  const usage = `Usage: ${helper.commandUsage(program)}`;
  return `${[usage, program.description(), formatOverview(groups, helper), HINTS, TUTORIAL_HELP].join('\n\n')}\n`;
}

/** Formats the examples and the grouped commands, which the man page also shows. */
export function formatOverview(groups: readonly CommandGroup[], helper: Help): string {
  const summaries = new Map(groups.flatMap(({ commands }) => Object.entries(commands)));
  const width = Math.max(...[...summaries.keys()].map((name) => name.length));
  const sections = Object.entries(COMMANDS_BY_TASK).map(([heading, names]) =>
    [`${heading}:`, ...names.map((name) => helper.formatItem(name, width, summaries.get(name)!, helper))].join('\n'),
  );
  return [EXAMPLES, ...sections].join('\n\n');
}

/** The page for `rosterctl`, with the commands of both API versions. */
import { Command } from 'commander';
import { ROSTER_GROUPS, V2_GROUPS, V3_GROUPS } from '../../../ctl/cli/catalog.ts';
import { buildFullProgram } from '../../../ctl/cli/program.ts';
import { Context } from '../../../ctl/context/context.ts';
import { addV2GlobalFlags, FLAG_ENV_VARS } from '../../../ctl/etcdctl/v2/globals.ts';
import { toEnvVarName } from '../../../lib/flags/environment.ts';
import { type CommandDoc, type CommandPage, type FlagDoc, listFlags } from './command.ts';
import { readCommand, readCommandTree } from './commander.ts';

const INTRODUCTION = `The commands and flags of \`rosterctl\`, for API 3 and API 2. See also the [rosterctl guide](../rosterctl.md) and the [exit codes](rosterctl-rules.md#exit-codes).

The global flags under [\`rosterctl\`](#rosterctl) apply to every API 3 command, and those under [\`rosterctl --api 2\`](#rosterctl---api-2) to
every API 2 command. A flag overrides its environment variable. A command that exists only in API 2, such as \`ls\`, does not need \`--api 2\`.
Commands can be abbreviated to any unique prefix.`;

/** `selectApi` removes this flag before commander parses the command line. */
const API_FLAG: FlagDoc = {
  name: '--api',
  argument: '2|3',
  initial: '3',
  variable: 'ETCDCTL_API',
  description: 'API version for commands that exist in both, such as `get` and `member`',
};

const VARIABLES = {
  ROSTER_TOKEN: 'API token, unless a flag sets a credential; hidden from the commands that `rosterctl` runs',
  ETCDCTL_WATCH_KEY: 'key for `rosterctl watch`, instead of the argument',
  ETCDCTL_WATCH_RANGE_END: 'end of the range for `rosterctl watch`; requires ETCDCTL_WATCH_KEY',
};

export async function readRosterctlPage(): Promise<CommandPage> {
  const { stdin, stdout, stderr } = process;
  const context = new Context({ env: {}, stdin, stdout, stderr, signal: new AbortController().signal });
  const commands = [...(await readApi3(context)), ...(await readApi2(context))];
  return { name: 'rosterctl', title: 'rosterctl commands', introduction: INTRODUCTION, commands };
}

async function readApi3(context: Context): Promise<CommandDoc[]> {
  const program = await buildFullProgram([...V3_GROUPS, ...ROSTER_GROUPS], context);
  const root = readCommand(program, 'rosterctl', (option) => toEnvVarName(option.name(), 'ETCDCTL'));
  const groups = [{ title: 'Global flags', flags: [API_FLAG, ...listFlags(root)] }];
  return [{ ...root, groups, variables: VARIABLES }, ...readSubcommands(program, root.name)];
}

async function readApi2(context: Context): Promise<CommandDoc[]> {
  const globals = new Command().description('Runs the commands of the etcd v2 API').usage('[options] [command]');
  addV2GlobalFlags(globals, context);
  const root = readCommand(globals, 'rosterctl --api 2', (option) => FLAG_ENV_VARS[option.attributeName()]);
  const groups = [{ title: 'Global flags', flags: listFlags(root) }];
  // The added help text only lists the environment variables, which the table shows.
  return [{ ...root, groups, details: '' }, ...readSubcommands(await buildFullProgram(V2_GROUPS, context), root.name)];
}

function readSubcommands(program: Command, prefix: string): CommandDoc[] {
  return program.commands
    .toSorted((a, b) => (a.name() < b.name() ? -1 : 1))
    .flatMap((command) => readCommandTree(command, `${prefix} ${command.name()}`));
}

/** The pages for `roster registrator` and `roster exec`. */
import { Command, type Option } from 'commander';
import { addStoreFlags } from '../../../client/flags/store-flags.ts';
import { createExecCommand } from '../../../exec/cli/cli.ts';
import { toEnvVarName } from '../../../lib/flags/environment.ts';
import { createRegistratorCommand } from '../../../registrator/cli/cli.ts';
import { GLIDERLABS_OPTIONS } from '../../../registrator/cli/flags/registry-uri.ts';
import { type CommandDoc, type CommandPage, type FlagDoc, listFlags } from './command.ts';
import { readCommand } from './commander.ts';

const AGENT_INTRODUCTION = `The commands and flags of the agent, \`roster registrator\`. For tasks, see the [agent guide](../registrator.md). Flags given
before a subcommand also apply to it, and a flag overrides its environment variable.`;

const EXEC_INTRODUCTION = `The flags of \`roster exec\`, which runs a command with its configuration as environment variables. A flag overrides its
environment variable.`;

const STORE_FLAGS = new Set(addStoreFlags(new Command()).options.map(({ long }) => long));

function findVariable(option: Option): string | undefined {
  return STORE_FLAGS.has(option.long) ? toEnvVarName(option.name(), 'ETCDCTL') : undefined;
}

export function readAgentPage(): CommandPage {
  const program = createRegistratorCommand({ env: {} }, () => {});
  const current = readCommand(program, program.name(), findVariable);
  const agent = { ...current, groups: [...current.groups, { title: 'Legacy flags', flags: readLegacyFlags(current) }] };
  const subcommands = program.commands.map((command) => ({
    ...readCommand(command, `${agent.name} ${command.name()}`, findVariable),
    sharesFlagsWith: current,
  }));
  return {
    name: 'agent',
    title: 'Agent commands',
    introduction: AGENT_INTRODUCTION,
    commands: [agent, ...subcommands],
  };
}

/** Returns the gliderlabs/registrator options that are not also current flags. */
function readLegacyFlags(agent: CommandDoc): FlagDoc[] {
  const current = new Set(listFlags(agent).map(({ name }) => name));
  return Object.entries(GLIDERLABS_OPTIONS)
    .filter(([name]) => !current.has(`--${name}`))
    .map(([name, { flag, value, before = '' }]) => ({
      name: `--${name}`,
      argument: value ? 'VALUE' : '',
      initial: '',
      description: flag === undefined ? 'the agent always renews and retries' : `same as \`${flag} ${before}VALUE\``,
      status: flag === undefined ? 'Ignored' : 'Legacy',
    }));
}

export function readExecPage(): CommandPage {
  const program = createExecCommand({});
  const commands = [readCommand(program, program.name(), findVariable)];
  return { name: 'exec', title: 'Exec command', introduction: EXEC_INTRODUCTION, commands };
}

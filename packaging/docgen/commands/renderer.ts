/** The page for `roster confd`. */
import { IGNORED_SETTINGS, SETTING_GROUPS, SETTINGS, type Setting } from '../../../confd/cli/settings-table.ts';
import { STATUS_HELP } from '../../../confd/cli/status-command.ts';
import { toEnvVarName } from '../../../lib/flags/environment.ts';
import type { CommandDoc, CommandPage, FlagDoc } from './command.ts';
import { readFlag } from './flag-table.ts';
import { readProse, readUsage } from './help-text.ts';
import { readSummary } from './roster.ts';

const INTRODUCTION = `The commands, flags and settings file keys of the renderer, \`roster confd\`. For tasks, see the [renderer guide](../confd.md).

In order of precedence, settings come from flags, \`CONFD_*\` environment variables, the settings file (\`confd.toml\`), \`ETCDCTL_*\`
environment variables and defaults. In the settings file, keys are case-insensitive, a flag without an argument takes \`true\` or \`false\`,
and a repeatable flag takes a list of strings. A duration without a unit is in seconds.`;

const VARIABLES = {
  CONFD_CLIENT_CAKEYS: "the original confd's name for CONFD_CLIENT_CA_KEYS",
  ETCDCTL_ENDPOINTS: 'cluster endpoints, if --node is not set',
  ETCDCTL_PEERS: 'cluster endpoints, if neither --node nor ETCDCTL_ENDPOINTS is set',
  ETCDCTL_JOIN_FILE: 'file that contains a join token, if the renderer has no credentials or TLS settings of its own',
  ROSTER_TOKEN: 'API token, if the renderer has no credentials of its own; hidden from templates and commands',
  'ETCDCTL_*':
    'the credentials and TLS settings of rosterctl, such as ETCDCTL_USER and ETCDCTL_CACERT, if the renderer has none of its own; ignored with the Redis backend',
};

export function readRendererPage(): CommandPage {
  const groups = Object.entries(SETTING_GROUPS).map(([title, settings]) => ({
    title,
    flags: Object.entries(settings).map(([name, setting]) => readSetting(name, setting)),
  }));
  const renderer: CommandDoc = {
    name: 'roster confd',
    usage: ['roster confd [BACKEND] [flags]'],
    summary: readSummary('confd'),
    groups: [...groups, { title: 'Ignored flags', flags: readIgnoredSettings() }],
    variables: VARIABLES,
  };
  return {
    name: 'renderer',
    title: 'Renderer commands',
    introduction: INTRODUCTION,
    commands: [renderer, readStatus()],
  };
}

function readSetting(name: string, setting: Setting<unknown>): FlagDoc {
  const flag = readFlag(name, setting);
  // Both take effect before the settings file is read, and --version also before the environment is.
  if (name === 'version') return flag;
  const variable = toEnvVarName(name, 'CONFD');
  return name === 'config-file' ? { ...flag, variable } : { ...flag, variable, key: setting.key ?? name };
}

function readIgnoredSettings(): FlagDoc[] {
  return Object.entries<Setting<unknown>>(SETTINGS)
    .filter(([name]) => name in IGNORED_SETTINGS)
    .map(([name, setting]) => ({
      ...readSetting(name, setting),
      description: `applies only to ${IGNORED_SETTINGS[name]}`,
      status: 'Ignored',
    }));
}

function readStatus(): CommandDoc {
  const name = 'roster confd status';
  const flags: FlagDoc[] = [
    { ...readSetting('listen', SETTINGS.listen), description: 'address of the running renderer' },
    { name: '--json', argument: '', initial: 'false', description: 'print the status as JSON instead of a table' },
  ];
  return {
    name,
    usage: readUsage(STATUS_HELP, name),
    summary: "show a running renderer's status",
    details: readProse(STATUS_HELP),
    groups: [{ flags }],
  };
}

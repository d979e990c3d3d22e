/** `roster init` without a subcommand: writes a member's configuration file and a systemd unit that reads it. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { basename, dirname, resolve } from 'node:path';
import { createInterface } from 'node:readline/promises';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { quoteShellWord, shell } from '../../core/util/shell-words.ts';
import { type FlagTable, type FlagValues, parseFlags } from '../../lib/flags/table.ts';
import { flag, literal, text } from '../../lib/flags/values.ts';
import { isStandaloneBinary } from '../../server/config/package-files.ts';
import { readServeFlags } from '../../server/config/serve-flags.ts';
import {
  addressFlags,
  buildUrlSettings,
  DATA_DIR,
  formatInitialCluster,
  isHost,
  LOCAL_ADDRESS,
  type MemberPlan,
  RETENTION,
  resolveMembers,
} from '../../server/programs/setup/addresses.ts';
import { checkListenAddress } from '../../server/programs/setup/listen-check.ts';
import { LOCAL_MEMBER_UNIT } from '../../server/programs/setup/services.ts';
import { isInstalledInHome, renderUnit } from './unit.ts';

const PACKAGED_UNIT = '/usr/lib/systemd/system/roster.service';
/** Member names used in interactive mode. */
const DEFAULT_MEMBER_NAMES = ['a', 'b', 'c'];

export const standaloneUnitFlags = {
  config: literal('/etc/roster/roster.yaml', 'configuration file to write'),
  unit: literal(LOCAL_MEMBER_UNIT, 'systemd unit file to write; leave empty to skip the unit'),
  user: text('roster', 'user that the systemd service runs as'),
} as const satisfies FlagTable;

export const standaloneFlags = {
  ...addressFlags,
  ...standaloneUnitFlags,
  'data-dir': literal(DATA_DIR, "path to the member's data directory"),
  force: flag(false, 'overwrite existing files'),
} as const satisfies FlagTable;

/** Prompts for a value. Empty input selects `initial`. */
export type Prompt = (question: string, initial: string) => Promise<string>;

/** Returns the command's standard output. Rejects with a UsageError or RosterError. */
export async function initStandaloneUnit(
  args: readonly string[],
  ask: Prompt | undefined = process.stdin.isTTY ? promptOnTerminal : undefined,
): Promise<string> {
  const { values, given } = parseFlags(standaloneFlags, args, {});
  const hasMemberFlags = (['name', 'address', 'members'] as const).some((name) => given.has(name));
  const plan = buildPlan(values, hasMemberFlags || ask === undefined ? undefined : await promptForMembers(ask));
  const settings = {
    name: plan.name,
    'data-dir': plan.dataDir,
    ...buildUrlSettings(plan),
    'initial-cluster': formatInitialCluster(plan),
    'auto-compaction-retention': RETENTION,
  };
  // Validates what the flags above do not, such as the characters allowed in a name.
  readServeFlags(
    Object.entries(settings).map(([name, value]) => `--${name}=${value}`),
    {},
  );
  const configFile = resolve(values.config);
  const files = new Map([[configFile, formatConfigFile(settings, configFile)]]);
  const unit = values.unit === '' ? undefined : resolve(values.unit);
  if (unit !== undefined) files.set(unit, await renderUnit({ configFile, dataDir: plan.dataDir, user: values.user }));
  await checkListenAddress(plan);
  writeFiles(files, values.force);
  return `${[...files.keys()].map((path) => `wrote ${path}\n`).join('')}\n${formatNextSteps(plan, values, configFile)}`;
}

function buildPlan(
  values: FlagValues<typeof standaloneFlags>,
  prompted?: Pick<MemberPlan, 'name' | 'members'>,
): MemberPlan {
  const plan = {
    listenAddress: values['listen-address'],
    dataDir: resolve(values['data-dir']),
    clientPort: values['client-port'],
    peerPort: values['peer-port'],
    scheme: 'http',
  } as const;
  if (prompted !== undefined) return { ...plan, ...prompted };
  const name = values.name || hostname();
  return { ...plan, name, members: resolveMembers(name, values) };
}

async function promptForMembers(ask: Prompt): Promise<Pick<MemberPlan, 'name' | 'members'>> {
  const promptUntilValid = async (
    question: string,
    initial: string,
    isValid: (answer: string) => boolean,
  ): Promise<string> => {
    for (;;) {
      const answer = await ask(question, initial);
      if (isValid(answer)) return answer;
    }
  };
  const count = await promptUntilValid('Number of members: 1, or 3 to tolerate one failure', '1', (text) =>
    /^[13]$/.test(text),
  );
  if (count === '1') {
    const address = await promptUntilValid('Address that other hosts use to reach this member', LOCAL_ADDRESS, isHost);
    return { name: hostname(), members: new Map([[hostname(), address]]) };
  }
  const members = new Map<string, string>();
  for (const name of DEFAULT_MEMBER_NAMES)
    members.set(name, await promptUntilValid(`Address of member ${name}`, '', isHost));
  const name = await promptUntilValid('Which member runs on this host', DEFAULT_MEMBER_NAMES[0]!, (text) =>
    members.has(text),
  );
  return { name, members };
}

/** Ctrl-C and Ctrl-D cancel the command. */
async function promptOnTerminal(question: string, initial: string): Promise<string> {
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  const closed = new AbortController();
  terminal.once('close', () => closed.abort());
  try {
    const hint = initial === '' ? '' : ` [${initial}]`;
    return (await terminal.question(`${question}${hint}: `, { signal: closed.signal })).trim() || initial;
  } catch (error) {
    throw otherError(GrpcStatus.CANCELLED, 'canceled; no files were written', { cause: error });
  } finally {
    terminal.close();
  }
}

function formatConfigFile(settings: Readonly<Record<string, string>>, path: string): string {
  const lines = Object.entries(settings).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
  return `# Flags for roster serve. Validate with: roster config check --config-file ${quoteShellWord(path)}\n${lines.join('\n')}\n`;
}

/** Writes all files, or none if any already exists and `force` is not set. */
function writeFiles(files: ReadonlyMap<string, string>, force: boolean): void {
  const existing = [...files.keys()].filter((path) => !force && existsSync(path));
  if (existing.length > 0)
    throw otherError(
      GrpcStatus.ALREADY_EXISTS,
      `cannot overwrite existing files: ${existing.join(', ')}; nothing was written. Use --force to overwrite them`,
    );
  for (const [path, content] of files) {
    try {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, content);
    } catch (error) {
      const text = `cannot write ${path}: ${(error as Error).message}; run as root, or choose different paths with --config and --unit`;
      throw otherError(GrpcStatus.PERMISSION_DENIED, text, { cause: error });
    }
  }
}

function formatNextSteps(plan: MemberPlan, values: FlagValues<typeof standaloneFlags>, configFile: string): string {
  const { user } = values;
  const hasCustomDataDir = plan.dataDir !== standaloneFlags['data-dir'].initial;
  const start =
    values.unit === ''
      ? [shell`roster serve --config-file ${configFile}`]
      : [
          ...(user === 'root' ? [] : [shell`id ${user} || useradd --system ${user}`]),
          ...(hasCustomDataDir ? [shell`install --directory --owner ${user} --mode 700 ${plan.dataDir}`] : []),
          'systemctl daemon-reload',
          shell`systemctl enable --now ${basename(values.unit, '.service')}`,
        ];
  const members = [...plan.members].map(([name, address]) => `${name}=${address}`).join(',');
  const others = [...plan.members.keys()]
    .filter((name) => name !== plan.name)
    .map((name) => shell`roster init --name ${name} --members ${members}`);
  const formatBlock = (title: string, commands: readonly string[]) =>
    commands.length === 0 ? [] : [`${title}\n${commands.map((command) => `  ${command}\n`).join('')}`];
  return [
    ...formatBlock('To start this member:', start),
    ...formatBlock('On the other hosts, run:', others),
    ...(values.unit === LOCAL_MEMBER_UNIT && existsSync(PACKAGED_UNIT)
      ? ['This unit overrides the packaged unit, which roster init member configures.\n']
      : []),
    ...(values.unit !== '' && isInstalledInHome()
      ? [
          `The systemd service cannot read home directories: ${isStandaloneBinary() ? 'move roster to /usr/local/bin and rerun this command with --force' : 'install Node.js and Roster system-wide'}.\n`,
        ]
      : []),
  ].join('\n');
}

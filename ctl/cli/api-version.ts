/**
 * Selects etcdctl API version 2 or 3 for a command line, from --api, then ETCDCTL_API, defaulting to 3. A command that
 * exists in only one version needs neither setting.
 */
import { findSimilarNames } from '../../core/util/similar-names.ts';
import { CommandError, Exit, type Io } from '../context/context.ts';
import { resolveAbbreviation } from '../input/arguments.ts';
import { listCommandNames, ROSTER_GROUPS, V2_GROUPS, V3_GROUPS } from './catalog.ts';
import type { ApiSelection, ApiVersion, CommandGroup } from './command-group.ts';
import { formatUnknownName } from './usage-errors.ts';

const GROUPS_BY_API_VERSION: Readonly<Record<ApiVersion, readonly CommandGroup[]>> = {
  2: V2_GROUPS,
  3: [...V3_GROUPS, ...ROSTER_GROUPS],
};

/** Global flags that take the next argument as their value. */
const VALUE_FLAGS = new Set(
  (
    '--endpoints --context -w --write-out --dial-timeout --command-timeout --keepalive-time --keepalive-timeout ' +
    '--max-request-bytes --max-recv-bytes --cert --key --cacert --user --password --password-file ' +
    '--token-file --auth-jwt-token -d --discovery-srv --discovery-srv-name -m --message --author -o --output -D --peers -C ' +
    '--endpoint --cert-file --key-file --ca-file --username -u --timeout --total-timeout'
  ).split(' '),
);

/** Flags that identify a v2 command whose name is shared with a Roster command. */
const V2_ONLY_FLAGS: Readonly<Record<string, RegExp>> = {
  import: /^--snap(?:=|$)/,
  backup: /^--(?:data-dir|backup-dir|with-v3)(?:=|$)/,
};

/** Throws a CommandError if the command does not exist, or --api is neither 2 nor 3. */
export function selectApi(line: readonly string[], env: Io['env']): ApiSelection {
  const { api, args } = extractApiFlag(line);
  const preferred = parseApiVersion(api ?? (env.ETCDCTL_API || '3'));
  const at = findCommandIndex(args);
  if (args[at] === 'help') {
    args.splice(at, 1);
    args.push('--help');
  }
  // Accept --version for consistency with `roster --version`.
  const versionIndex = args.indexOf('--version');
  if (args[at] === undefined && versionIndex !== -1) return selectApi(args.with(versionIndex, 'version'), env);
  const word = args[at];
  if (word === undefined || word.startsWith('-')) {
    return { generation: preferred, groups: GROUPS_BY_API_VERSION[preferred], name: undefined, args };
  }
  let found = findCommand(word, preferred);
  if (found === undefined) throw unknownCommandError(word, preferred, args[at - 1]);
  // These flags select the v2 command of the same name.
  const v2Flags = V2_ONLY_FLAGS[found.name];
  if (v2Flags !== undefined && args.some((arg) => v2Flags.test(arg))) found = { ...found, generation: 2 };
  args[at] = found.name;
  if (found.name === 'token') renameTokenUserFlag(args, at + 1);
  return { ...found, groups: GROUPS_BY_API_VERSION[found.generation], args };
}

/** After `token create`, `--user NAME` is the token's user. `NAME:PASSWORD` remains the global flag. */
function renameTokenUserFlag(args: string[], from: number): void {
  const at = from + findCommandIndex(args.slice(from));
  if (!args[at] || !'create'.startsWith(args[at])) return;
  for (let i = at + 1; i < args.length && args[i] !== '--'; i++) {
    const arg = args[i]!;
    const value = arg === '--user' ? (args[i + 1] ?? '') : /^--user=(.*)/s.exec(arg)?.[1];
    if (value !== undefined && !value.includes(':')) args[i] = arg.replace('--user', '--token-user');
    if (VALUE_FLAGS.has(arg)) i++;
  }
}

function extractApiFlag(line: readonly string[]): { api: string | undefined; args: string[] } {
  const args = [...line];
  const end = args.indexOf('--');
  const at = args.findIndex((arg, i) => (end === -1 || i < end) && /^--api(?:=|$)/.test(arg));
  if (at === -1) return { api: undefined, args };
  const [flag] = args.splice(at, 1);
  if (flag !== '--api') return { api: flag!.slice('--api='.length), args };
  return { api: args.splice(at, 1)[0] ?? '', args };
}

function parseApiVersion(text: string): ApiVersion {
  if (text === '2' || text === '3') return Number(text) as ApiVersion;
  throw new CommandError(`unsupported API version ${JSON.stringify(text)}: --api or ETCDCTL_API must be 2 or 3`);
}

function findCommandIndex(args: readonly string[]): number {
  let i = 0;
  while (i < args.length && args[i]!.startsWith('-') && args[i] !== '--') i += VALUE_FLAGS.has(args[i]!) ? 2 : 1;
  return i;
}

function findCommand(word: string, preferred: ApiVersion): { generation: ApiVersion; name: string } | undefined {
  const order: ApiVersion[] = preferred === 3 ? [3, 2] : [2, 3];
  for (const generation of order) {
    if (listCommandNames(GROUPS_BY_API_VERSION[generation]).includes(word)) return { generation, name: word };
  }
  for (const generation of order) {
    const name = resolveAbbreviation(listCommandNames(GROUPS_BY_API_VERSION[generation]), word);
    if (name !== undefined) return { generation, name };
  }
  return undefined;
}

/** Uses etcdctl's exit codes: 1 for API 3, and 3 for API 2. `previous` is the preceding argument. */
function unknownCommandError(word: string, apiVersion: ApiVersion, previous: string | undefined): CommandError {
  const code = apiVersion === 2 ? Exit.INVALID_INPUT : Exit.ERROR;
  // The value of a misspelled flag looks like a command.
  if (previous?.startsWith('--') && !VALUE_FLAGS.has(previous) && findSimilarNames(previous, VALUE_FLAGS).length > 0) {
    return new CommandError(formatUnknownName(`unknown flag: ${previous}`, previous, VALUE_FLAGS, 'rosterctl'), code);
  }
  const message = `unknown command ${JSON.stringify(word)} for "rosterctl"`;
  return new CommandError(
    formatUnknownName(message, word, listCommandNames(GROUPS_BY_API_VERSION[apiVersion]), 'rosterctl'),
    code,
  );
}

/**
 * Selects etcdctl API version 2 or 3 for a command line, from --api, then ETCDCTL_API, defaulting to 3. A command that
 * exists in only one version needs neither setting.
 */
import { similarNames } from '../../core/util/similar-names.ts';
import { CommandError, Exit, type Io } from '../context/context.ts';
import { named } from '../input/arguments.ts';
import { beyond, namesOf, version2, version3 } from './catalog.ts';
import type { Choice, Generation, Group } from './command-group.ts';
import { unknownText } from './unknown.ts';

const GROUPS: Readonly<Record<Generation, readonly Group[]>> = { 2: version2, 3: [...version3, ...beyond] };

/** Global flags that take the next argument as their value. */
const VALUED = new Set(
  (
    '--endpoints -w --write-out --dial-timeout --command-timeout --keepalive-time --keepalive-timeout ' +
    '--max-request-bytes --max-recv-bytes --cert --key --cacert --user --password --password-file ' +
    '--auth-jwt-token -d --discovery-srv --discovery-srv-name -m --message --author -o --output -D --peers -C ' +
    '--endpoint --cert-file --key-file --ca-file --username -u --timeout --total-timeout'
  ).split(' '),
);

/** Flags that identify a v2 command whose name is shared with a newer command. */
const OLDER_FLAGS: Readonly<Record<string, RegExp>> = {
  import: /^--snap(?:=|$)/,
  backup: /^--(?:data-dir|backup-dir|with-v3)(?:=|$)/,
};

/** Throws a CommandError if the command does not exist, or --api is neither 2 nor 3. */
export function chosen(line: readonly string[], env: Io['env']): Choice {
  const { api, args } = withoutApi(line);
  const wanted = generationOf(api ?? (env.ETCDCTL_API || '3'));
  const at = commandIndex(args);
  if (args[at] === 'help') {
    args.splice(at, 1);
    args.push('--help');
  }
  // Accept --version for consistency with `roster --version`.
  const asked = args.indexOf('--version');
  if (args[at] === undefined && asked !== -1) return chosen(args.with(asked, 'version'), env);
  const word = args[at];
  if (word === undefined || word.startsWith('-')) {
    return { generation: wanted, groups: GROUPS[wanted], name: undefined, args };
  }
  let found = lookUp(word, wanted);
  if (found === undefined) throw unknown(word, wanted, args[at - 1]);
  // These flags select the v2 command of the same name, which predates the newer command.
  const older = OLDER_FLAGS[found.name];
  if (older !== undefined && args.some((arg) => older.test(arg))) found = { ...found, generation: 2 };
  args[at] = found.name;
  return { ...found, groups: GROUPS[found.generation], args };
}

function withoutApi(line: readonly string[]): { api: string | undefined; args: string[] } {
  const args = [...line];
  const end = args.indexOf('--');
  const at = args.findIndex((arg, i) => (end === -1 || i < end) && /^--api(?:=|$)/.test(arg));
  if (at === -1) return { api: undefined, args };
  const [flag] = args.splice(at, 1);
  if (flag !== '--api') return { api: flag!.slice('--api='.length), args };
  return { api: args.splice(at, 1)[0] ?? '', args };
}

function generationOf(text: string): Generation {
  if (text === '2' || text === '3') return Number(text) as Generation;
  throw new CommandError(`unsupported API version ${JSON.stringify(text)}: --api or ETCDCTL_API must be 2 or 3`);
}

function commandIndex(args: readonly string[]): number {
  let i = 0;
  while (i < args.length && args[i]!.startsWith('-') && args[i] !== '--') i += VALUED.has(args[i]!) ? 2 : 1;
  return i;
}

function lookUp(word: string, wanted: Generation): { generation: Generation; name: string } | undefined {
  const order: Generation[] = wanted === 3 ? [3, 2] : [2, 3];
  for (const generation of order) {
    if (namesOf(GROUPS[generation]).includes(word)) return { generation, name: word };
  }
  for (const generation of order) {
    const name = named(namesOf(GROUPS[generation]), word);
    if (name !== undefined) return { generation, name };
  }
  return undefined;
}

/** Uses etcdctl's exit codes: 1 for API 3, and 3 for API 2. `previous` is the preceding argument. */
function unknown(word: string, wanted: Generation, before: string | undefined): CommandError {
  const code = wanted === 2 ? Exit.INVALID_INPUT : Exit.ERROR;
  // The value of a misspelled flag looks like a command.
  if (before?.startsWith('--') && !VALUED.has(before) && similarNames(before, VALUED).length > 0) {
    return new CommandError(unknownText(`unknown flag: ${before}`, before, VALUED, 'rosterctl'), code);
  }
  const complaint = `unknown command ${JSON.stringify(word)} for "rosterctl"`;
  return new CommandError(unknownText(complaint, word, namesOf(GROUPS[wanted]), 'rosterctl'), code);
}

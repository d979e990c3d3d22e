/** Runs suggested commands and exported files through real shells. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { checkExistingData } from '../../../cli/init/existing-data.ts';
import { renderUnit } from '../../../cli/init/unit.ts';
import { quoteShellWord, shell } from '../../../core/util/shell-words.ts';
import { parseEnvDocuments } from '../../../lib/formats/documents/env.ts';
import { bytesToText, textToByteString } from '../../../lib/text/byte-text.ts';
import { formatAssignment } from '../../../model/config/environment.ts';
import { formatNodeKey } from '../../../model/fleet/node-record.ts';
import { formatSubscriberKey } from '../../../model/releases/report.ts';
import { formatRejoinInstructions } from '../../../server/member/start/rejoin.ts';
import { requirePeers } from '../../support/peers.ts';
import { type RunningRoster, startRoster } from '../../support/roster.ts';
import { scaleRuns } from '../../support/tier.ts';
import { rosterctl } from '../run-ctl.ts';
import { createTempDirFactory } from '../temp-dirs.ts';

const SHELL_SYNTAX = [...'\'"`\\$!#&;|<>(){}[]*?~=- ', '$(echo x)', '$HOME', 'a', 'é'];
const INVISIBLE_CHARS = ['\n', '\r', '\t', '\x1b', '\x7f', '\u0085', '\u00a0', '\u202e', '\u{e0001}'];
const arbitraryString = (units: readonly string[]) => fc.string({ unit: fc.constantFrom(...units), maxLength: 8 });

/** Runs `command` in the shell `program` with stubbed commands, and returns the arguments that the stubs receive. */
function runInShell(program: string, command: string): string[] {
  const stubs = ['rosterctl', 'mkdir', 'mv'].map((name) => `${name}() { printf '%s\\0' "$@"; };`).join(' ');
  // With a socket as its input, bash may run the user's startup files.
  const output = execFileSync(program, ['-c', `${stubs} ${command}`], { cwd: directory, stdio: ['ignore', 'pipe'] });
  return bytesToText(output).split('\0').slice(0, -1);
}

const makeTempDir = createTempDirFactory();
/** Working directory for the shell. Catches any files created by an unquoted redirection. */
let directory: string;
let store: RunningRoster;
beforeAll(async () => {
  [store, directory] = await Promise.all([startRoster(), makeTempDir()]);
});
afterAll(() => store?.stop());

const ctl = (...args: string[]) => rosterctl(args, { isTerminal: true, env: { ETCDCTL_ENDPOINTS: store.endpoint } });

it.for(['bash', 'zsh', 'sh'])('%s receives every quoted word unchanged', async (name, context) => {
  const program = name === 'zsh' ? requirePeers(context, name).zsh : name;
  // dash has no escape syntax for control characters.
  const word = arbitraryString(name === 'sh' ? SHELL_SYNTAX : [...SHELL_SYNTAX, ...INVISIBLE_CHARS, '\udcff']);
  await fc.assert(
    fc.property(fc.array(word, { minLength: 1, maxLength: 30, size: 'max' }), (words) => {
      const command = `rosterctl ${words.map(quoteShellWord).join(' ')}`;
      expect(command).toMatch(/^[ -~é]*$/);
      expect(runInShell(program, command)).toEqual(words);
    }),
    { numRuns: scaleRuns(40) },
  );
});

it('separates operands that look like flags', () => {
  expect(shell`rosterctl service resume ${['web', '--endpoints=x']}`).toBe(
    'rosterctl service resume -- web --endpoints=x',
  );
});

/** Runs a scenario with generated hostile names. Each name is unique, so all scenarios can share one store. */
async function forHostileNames(scenario: (name: string) => Promise<void>): Promise<void> {
  let count = 0;
  const text = fc.oneof(arbitraryString(SHELL_SYNTAX), arbitraryString([...SHELL_SYNTAX, ...INVISIBLE_CHARS]));
  await fc.assert(
    fc.property(text, (suffix) => scenario(`n${++count}.${suffix}`)),
    {
      numRuns: scaleRuns(8),
      examples: [[SHELL_SYNTAX.join('')], [[...SHELL_SYNTAX, ...INVISIBLE_CHARS].join('')]],
      endOnFailure: true,
    },
  );
}

/** Runs the first capture group of each match in bash. By default, a suggestion extends to the end of its line. */
function runMatchesInShell(text: string, pattern = /(rosterctl .*)/g): string[][] {
  return Array.from(text.matchAll(pattern), ([, command]) => runInShell('bash', command!));
}

async function collectSuggestions(args: string[], pattern?: RegExp): Promise<string[][]> {
  const { stdout, stderr } = await ctl(...args);
  return runMatchesInShell(stdout + stderr, pattern);
}

it('suggests commands with the exact service name and instance ID', () =>
  forHostileNames(async (name) => {
    const id = `--${name}`;
    await ctl('put', `/catalog/${name}/${id}`, JSON.stringify({ ip: '10.0.0.7', port: 80, node: name }));
    await ctl('put', `/_roster/overrides/${name}/${id}`, '{"state":"draining"}');
    expect(await collectSuggestions(['service', 'explain', name])).toEqual([['service', 'resume', '--', name, id]]);
    for (const selector of [['zzz'], ['--node', 'zzz']])
      expect(await collectSuggestions(['service', 'drain', name, ...selector])).toEqual([['service', 'get', name]]);
  }));

it('suggests commands with the exact node name', () =>
  forHostileNames(async (node) => {
    const key = formatNodeKey({ node, process: 'renderer', isLiveness: false });
    await ctl('put', '/services/web/a', '10.0.0.7:80');
    await ctl('put', key, '{"role":"renderer","version":"0.5.0","uses":["web"]}');
    const found = await collectSuggestions([
      'service',
      'wait',
      'web',
      '--healthy',
      '1',
      '--rendered',
      '--timeout',
      '200ms',
    ]);
    await ctl('del', key);
    expect(found).toContainEqual(['node', 'forget', node]);
  }));

it('suggests commands with the exact prefix', () =>
  forHostileNames(async (name) => {
    const prefix = `/config/${name}/`;
    const config = (command: string, ...args: string[]) => ['config', command, prefix, ...args];
    const publish = config('publish', '-m', 'MESSAGE');
    const canary = config('publish', 'pool=2', '-m', 'x', '--canary', '1');
    await ctl('put', `${prefix}pool`, '1');
    expect(await collectSuggestions(canary)).toEqual([publish]);
    await ctl(...publish);
    await ctl('put', `${prefix}db/a`, '1');
    const nested = await ctl('config', 'publish', `${prefix}db/`, '-m', 'x');
    await ctl('del', `${prefix}db/a`);
    expect(runMatchesInShell(nested.stderr.replace('hint: use', 'rosterctl'), /(rosterctl .*) instead, or/g)).toEqual([
      [prefix],
    ]);
    expect(await collectSuggestions(['history', prefix])).toEqual([['history', prefix, '--changes']]);
    const { stderr } = await ctl('config', 'publish', `/config/${name}@1`);
    expect(runMatchesInShell(stderr.replace('did you mean', 'rosterctl'), /(rosterctl .*)\?/g)).toEqual([
      [`${prefix}@1`],
    ]);
    await ctl('put', formatSubscriberKey(prefix, 'app'), '{"runs":1,"labels":{},"process":"p","node":"n1"}');
    expect(await collectSuggestions(canary)).toEqual([config('promote'), config('abort')]);
    expect(await collectSuggestions(canary, /(rosterctl .*?)(?: or (?=rosterctl)|$)/gm)).toEqual([
      config('promote'),
      config('abort'),
    ]);
    await ctl(...config('abort'));
    expect(await collectSuggestions(config('rollback', '--to', '2'))).toEqual([['config', 'publish', `${prefix}@2`]]);
    await ctl('put', `${prefix}pool`, 'many');
    expect(await collectSuggestions(config('rollback', '--to', '1'))).toEqual([publish]);
    await ctl('put', `/_roster/schemas/${prefix}`, '{"properties":{"pool":{"minLength":2}}}');
    for (const write of [['put', `${prefix}pool`, '1'], config('publish', 'pool=1', '-m', 'x')])
      expect(await collectSuggestions(write, /(rosterctl .*) to view/g)).toEqual([config('schema')]);
    expect(
      await collectSuggestions(
        config('rollback', '--to', '1', '--force'),
        /\((rosterctl .*?)(?: > schema\.json\)|\), and try)/g,
      ),
    ).toEqual([config('schema'), config('schema', '--delete')]);
    await ctl('put', `/_roster/releases/${prefix}1`, 'damaged');
    expect(await collectSuggestions(config('publish', '--plan'))).toEqual([publish]);
  }));

it('suggests commands with the exact key', () =>
  forHostileNames(async (name) => {
    const key = `/keys/${name}/port`;
    await ctl('put', key, '1');
    expect(await collectSuggestions(['history', key])).toEqual([['restore', key, '--rev', expect.any(String)]]);
    expect(await collectSuggestions(['history', `/keys/${name}`])).toEqual([['history', `/keys/${name}/`]]);
    expect(await collectSuggestions(['check', 'perf', '--prefix', key], /(rosterctl del .*) first/g)).toEqual([
      ['del', '--prefix', key],
    ]);
  }));

it('suggests commands with the exact member name and path', () =>
  forHostileNames(async (name) => {
    expect(
      runMatchesInShell(
        formatRejoinInstructions({ ID: 1n, name, peerURLs: [name] }),
        /(rosterctl member add .*)`, then/g,
      ),
    ).toEqual([['member', 'add', name, `--peer-urls=${name}`]]);
    const path = `${directory}/${name}`;
    writeFileSync(path, 'not a directory');
    const problem = await checkExistingData(path, 1n, { self: 'a', members: [] }, {}).then(String, String);
    expect(runMatchesInShell(problem, /^ {2}(mkdir .*)/gm)).toEqual([
      ['-m', '700', `${path}.old`, `${path}/*`, `${path}.old`],
    ]);
  }));

it('copies commands from the console with the exact user, role, key, value and reason', async () => {
  vi.stubGlobal('location', new URL('http://127.0.0.1:2379/console/'));
  onTestFinished(() => void vi.unstubAllGlobals());
  // Import dynamically, because these are browser modules whose types are not available to the tests.
  const load = (name: string) => import(`../../../console/store/${name}.ts`);
  const [{ formatSaveCommands }, { formatCallCommands }] = await Promise.all([load('commands'), load('call-commands')]);
  await forHostileNames(async (name) => {
    const grant = formatCallCommands({ path: 'auth/user/grant', request: { user: name, role: `r${name}` } });
    expect(runInShell('bash', grant.rosterctl).slice(2)).toEqual(['user', 'grant-role', name, `r${name}`]);
    const save = formatSaveCommands(textToByteString(`/${name}`), textToByteString(`v${name}`), 0, name);
    expect(runInShell('bash', save.rosterctl)).toEqual(expect.arrayContaining(['put', `/${name}`, `v${name}`, name]));
  });
});

it('escapes terminal control characters in reasons and properties', async () => {
  await ctl('put', '/config/plain/color', '\x1b[31m', '-m', 'safe\u202eevil');
  expect((await ctl('history', '/config/plain/color', '--changes')).stdout).toContain('safe?evil');
  expect((await ctl('config', 'show', '/config/plain/', '-w', 'properties')).stdout).toContain('\\u001b[31m');
});

it('writes .env lines that both a shell and the importer parse correctly', async () => {
  await fc.assert(
    fc.property(arbitraryString([...SHELL_SYNTAX, '\n', 'n']), (value) => {
      const line = formatAssignment('A', value);
      expect(runInShell('sh', `${line}; rosterctl "$A"`)).toEqual([value]);
      expect(parseEnvDocuments(line)[0]!.root).toEqual(new Map([['A', value]]));
    }),
    { numRuns: scaleRuns(100) },
  );
  // Docker Compose and node --env-file do not concatenate adjacent quoted strings.
  expect(formatAssignment('A', "it's")).toBe(`A="it's"`);
});

it.each(['configFile', 'dataDir', 'user'])('rejects a newline in the %s of a systemd unit', async (field) => {
  const options = {
    configFile: '/etc/roster.yaml',
    dataDir: '/data',
    user: 'roster',
    [field]: 'a\nExecStartPre=/bin/id',
  };
  await expect(renderUnit(options)).rejects.toThrow(/control characters|not a valid user name/);
});

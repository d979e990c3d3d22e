/** Suggested commands and exported files, run through real shells. */
import { execFileSync } from 'node:child_process';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { shell, shellWord } from '../../core/util/shell-words.ts';
import { readEnvDocuments } from '../../lib/formats/documents/env.ts';
import { bytesToText } from '../../lib/text/byte-text.ts';
import { formatAssignment } from '../../model/config/environment.ts';
import { unitText } from '../../server/programs/init/unit.ts';
import { requirePeers } from '../support/peers.ts';
import { type RunningRoster, startRoster } from '../support/roster.ts';
import { runs } from '../support/tier.ts';
import { rosterctl } from './run-ctl.ts';

const SYNTAX = [...'\'"`\\$!#&;|<>(){}[]*?~=- ', '$(echo x)', '$HOME', 'a', 'é'];
const INVISIBLE = ['\n', '\r', '\t', '\x1b', '\x7f', '\u0085', '\u00a0', '\u202e', '\u{e0001}'];
const textOf = (units: readonly string[]) => fc.string({ unit: fc.constantFrom(...units), maxLength: 8 });

/** The arguments that `rosterctl` would receive. */
function paste(program: string, command: string): string[] {
  const output = execFileSync(program, ['-c', `rosterctl() { printf '%s\\0' "$@"; }; ${command}`], { cwd: '/' });
  return bytesToText(output).split('\0').slice(0, -1);
}

let store: RunningRoster;
beforeAll(async () => {
  store = await startRoster();
});
afterAll(() => store?.stop());

const ctl = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });

it.for(['bash', 'zsh', 'sh'])('%s receives every quoted word unchanged', (name, context) => {
  const program = name === 'zsh' ? requirePeers(context, name).zsh : name;
  // dash has no quoting for control characters.
  const word = textOf(name === 'sh' ? SYNTAX : [...SYNTAX, ...INVISIBLE, '\udcff']);
  fc.assert(
    fc.property(fc.array(word, { minLength: 1, maxLength: 30, size: 'max' }), (words) => {
      const command = `rosterctl ${words.map(shellWord).join(' ')}`;
      expect(command).toMatch(/^[ -~é]*$/);
      expect(paste(program, command)).toEqual(words);
    }),
    { numRuns: runs(40) },
  );
});

it('separates operands that look like flags', () => {
  expect(shell`rosterctl service resume ${['web', '--endpoints=x']}`).toBe(
    'rosterctl service resume -- web --endpoints=x',
  );
});

it('quotes the names in the hints of rosterctl', async () => {
  const hostile = `a$(echo x)'"\`b`;
  const prefix = `/config/${hostile}/`;
  const suggested = async (...args: string[]) => {
    const { stdout, stderr } = await ctl(...args);
    return paste('bash', /rosterctl .*/.exec(stdout + stderr)![0]);
  };
  await ctl('put', `/catalog/${hostile}/${hostile}`, '{"ip":"10.0.0.7","port":80}');
  await ctl('put', `/_roster/overrides/${hostile}/${hostile}`, '{"state":"draining"}');
  await ctl('put', `${prefix}pool`, '1');
  expect(await suggested('service', 'explain', hostile)).toEqual(['service', 'resume', hostile, hostile]);
  expect(await suggested('service', 'drain', hostile, 'zzz')).toEqual(['service', 'get', hostile]);
  expect(await suggested('config', 'publish', prefix, 'pool=2', '-m', 'x', '--canary', '1')).toContain(prefix);
  await ctl('config', 'publish', prefix, '-m', 'First');
  expect(await suggested('history', prefix)).toEqual(['history', prefix, '--changes']);
});

it('escapes terminal controls in reasons and properties', async () => {
  await ctl('put', '/config/plain/color', '\x1b[31m', '-m', 'safe\u202eevil');
  expect((await ctl('history', '/config/plain/color', '--changes')).stdout).toContain('safe?evil');
  expect((await ctl('config', 'show', '/config/plain/', '-w', 'properties')).stdout).toContain('\\u001b[31m');
});

it('writes .env lines that a shell and the import read back', () => {
  fc.assert(
    fc.property(textOf([...SYNTAX, '\n', 'n']), (value) => {
      const line = formatAssignment('A', value);
      expect(paste('sh', `${line}; rosterctl "$A"`)).toEqual([value]);
      expect(readEnvDocuments(line)[0]!.root).toEqual(new Map([['A', value]]));
    }),
    { numRuns: runs(100) },
  );
  // Docker Compose and node --env-file do not join quoted parts.
  expect(formatAssignment('A', "it's")).toBe(`A="it's"`);
});

it.each(['configFile', 'dataDir', 'user'])('rejects a line break in the %s of a unit', async (field) => {
  const options = {
    configFile: '/etc/roster.yaml',
    dataDir: '/data',
    user: 'roster',
    [field]: 'a\nExecStartPre=/bin/id',
  };
  await expect(unitText(options)).rejects.toThrow(/control characters|not a valid user name/);
});

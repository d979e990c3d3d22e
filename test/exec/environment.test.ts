import { expect, it } from 'vitest';
import { runExecCli } from '../../exec/cli/cli.ts';
import { buildEnvironment } from '../../exec/config/environment.ts';
import { runRegistrator } from '../../registrator/cli/cli.ts';

it('overrides inherited variables and withholds credentials', () => {
  const inherited = { DB_HOST: 'old', LANG: 'C', ETCDCTL_USER: 'a:b' };
  expect(buildEnvironment({ db: { host: 'new' } }, inherited, {})).toEqual({ DB_HOST: 'new', LANG: 'C' });
  expect(buildEnvironment({}, inherited, { keepCredentials: true })).toEqual(inherited);
});

it.each([
  ['sets PATH', { path: '/x' }, { envPrefix: 'APP_' }],
  ['sets LD_PRELOAD', { ld: { preload: 'x.so' } }, { allowEnv: ['LD_PRELOAD'] }],
  ['URL is encrypted', { url: 'db://sealed(k1.abc)' }, { allowEncrypted: true }],
  ['TOKEN is encrypted', { token: '{cipher}ab' }, { allowEncrypted: true }],
])('rejects a configuration unless explicitly allowed: %s', (message, configuration, rules) => {
  expect(() => buildEnvironment(configuration, {}, {})).toThrow(message);
  expect(Object.keys(buildEnvironment(configuration, {}, rules))).toHaveLength(1);
});

it('rejects an environment that is too large', () => {
  expect(() => buildEnvironment({ a: 'é'.repeat(65_535) }, {}, {})).toThrow('A exceeds');
  expect(() => buildEnvironment(Array(11).fill('x'.repeat(100_000)), {}, {})).toThrow('the configuration exceeds');
});

it.each([
  ['--config is required', runExecCli, ['--', 'true']],
  ['missing command', runExecCli, ['--config', '/a/', 'true']],
  ['Expected a prefix', runExecCli, ['--config', '', '--', 'true']],
  ['Expected restart', runExecCli, ['--on-change', 'reload', '--', 'true']],
  ['--snapshot requires --config', runRegistrator, ['exec', '--snapshot', 'x', '--', 'true']],
])('reports a usage error: %s', async (message, run, args) => {
  const errors: string[] = [];
  expect(await run(args, { env: {}, writeError: (text) => errors.push(text) })).toBe(2);
  expect(errors.join()).toContain(message);
});

/** Checks that every command parses shared settings the same way. */
import { Command } from 'commander';
import { describe, expect, it } from 'vitest';
import { resolveStoreSettings } from '../../../client/flags/store-flags.ts';
import { openBackends } from '../../../confd/cli/open-backends.ts';
import { readSettings } from '../../../confd/cli/settings.ts';
import { createGlobalOptions, readGlobals } from '../../../ctl/cli/globals.ts';
import { Context } from '../../../ctl/context/context.ts';
import { normalizeArgs } from '../../../ctl/input/arguments.ts';
import { parseDurationFlag } from '../../../lib/cli/values.ts';
import type { Environment } from '../../../lib/flags/environment.ts';
import { parseFlags } from '../../../lib/flags/table.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { readServeFlags } from '../../../server/config/serve-flags.ts';
import { readProxyFlags } from '../../../server/programs/grpc-proxy/flags.ts';
import { gatewayFlags } from '../../../server/programs/tcp-gateway/flags.ts';

function readCtlSettings(args: readonly string[], env: Environment = {}) {
  const program = new Command().exitOverride();
  for (const option of createGlobalOptions()) program.addOption(option);
  program.parse(normalizeArgs(program, args), { from: 'user' });
  const { stdin, stdout, stderr } = process;
  const context = new Context({ stdin, stdout, stderr, env, signal: new AbortController().signal });
  return readGlobals(program, context, program, true);
}

const readRendererSettings = async (args: readonly string[], env: Environment = {}) =>
  (await readSettings(['--confdir', '/nonexistent', ...args], env))!;

/** If `expected` is undefined, expects an error that quotes the value. */
async function expectValue(read: () => unknown, text: string, expected: unknown): Promise<void> {
  const value = (async () => read())();
  if (expected === undefined) await expect(value).rejects.toThrow(`"${text}"`);
  else expect(await value).toEqual(expected);
}

const CONNECTION_READERS: Record<string, (env: Environment) => Promise<object>> = {
  async rosterctl(env) {
    const { endpoints, credentials, tls } = await readCtlSettings([], env);
    return { endpoints, ...credentials, skipVerify: tls?.insecureSkipVerify === true };
  },
  async agent(env) {
    const { tls, ...settings } = resolveStoreSettings({}, env, silentLogger);
    return { ...settings, skipVerify: tls?.insecureSkipVerify === true };
  },
  async renderer(env) {
    const {
      endpoints,
      username: user,
      password,
      authToken: token,
      clientInsecure,
    } = await readRendererSettings([], env);
    return { endpoints, user, password, token, skipVerify: clientInsecure };
  },
};

describe.each(Object.entries(CONNECTION_READERS))('ETCDCTL_* environment variables in %s', (_name, read) => {
  it.each([
    [{}, {}],
    [{ ETCDCTL_ENDPOINTS: 'a:1, b:2,' }, { endpoints: ['a:1', 'b:2'] }],
    [{ ETCDCTL_USER: 'web:se:cret' }, { user: 'web', password: 'se:cret' }],
    [
      { ETCDCTL_USER: 'web:1', ETCDCTL_PASSWORD: 'p' },
      { user: 'web:1', password: 'p' },
    ],
    [{ ETCDCTL_AUTH_JWT_TOKEN: 'jwt' }, { token: 'jwt' }],
    [{ ETCDCTL_AUTH_JWT_TOKEN: 'jwt', ETCDCTL_USER: 'web:p' }, { token: 'jwt' }],
    [{ ETCDCTL_AUTH_JWT_TOKEN: '', ETCDCTL_USER: '', ETCDCTL_INSECURE_SKIP_TLS_VERIFY: '' }, {}],
  ])('%j', async (env, expected) => {
    expect(await read(env)).toEqual({ endpoints: ['127.0.0.1:2379'], skipVerify: false, ...expected });
  });

  it('rejects a password file combined with another password', async () => {
    await expect(read({ ETCDCTL_USER: 'web:p', ETCDCTL_PASSWORD_FILE: '/run/password' })).rejects.toThrow(
      'a password file requires a username and cannot be combined with another password',
    );
  });

  it('names the environment variable that has an invalid boolean value', async () => {
    await expect(read({ ETCDCTL_INSECURE_SKIP_TLS_VERIFY: 'disabled' })).rejects.toThrow(
      'invalid value "disabled" for environment variable ETCDCTL_INSECURE_SKIP_TLS_VERIFY: must be true or false',
    );
  });
});

const BOOLEAN_READERS: Record<string, (text: string) => unknown> = {
  ...Object.fromEntries(
    Object.entries(CONNECTION_READERS).map(([name, read]) => [
      `${name} ETCDCTL_INSECURE_SKIP_TLS_VERIFY`,
      async (text: string) => {
        const settings = await read({ ETCDCTL_ENDPOINTS: 'https://a:1', ETCDCTL_INSECURE_SKIP_TLS_VERIFY: text });
        return (settings as { skipVerify: boolean }).skipVerify;
      },
    ]),
  ),
  'rosterctl flag': async (text) => (await readCtlSettings([`--hex=${text}`])).hex,
  'renderer flag': async (text) => (await readRendererSettings([`-watch=${text}`])).watch,
  'renderer variable': async (text) => (await readRendererSettings([], { CONFD_WATCH: text })).watch,
  'server flag': (text) => readServeFlags([`--pre-vote=${text}`], {})['pre-vote'],
  'server variable': (text) => readServeFlags([], { ETCD_PRE_VOTE: text })['pre-vote'],
  'gRPC proxy flag': (text) => readProxyFlags([`--insecure-skip-tls-verify=${text}`]).flags['insecure-skip-tls-verify'],
};

it.each(Object.entries(BOOLEAN_READERS))('reads booleans: %s', async (_name, read) => {
  for (const text of ['1', 't', 'true', 'TRUE', 'tRUE', 'y', 'yes', 'On'])
    await expectValue(() => read(text), text, true);
  for (const text of ['0', 'F', 'false', 'False', 'n', 'NO', 'off']) await expectValue(() => read(text), text, false);
  for (const text of ['disabled', 'never', '2']) await expectValue(() => read(text), text, undefined);
});

/** `bareMs` is the expected result for a unitless `300`, because the default unit varies by command. */
const DURATION_READERS: [name: string, read: (text: string) => unknown, bareMs?: number][] = [
  ['rosterctl', async (text) => (await readCtlSettings(['--command-timeout', text])).commandTimeoutMs],
  ['renderer', async (text) => (await readRendererSettings(['-interval', text])).intervalMs, 300_000],
  ['server', (text) => readServeFlags(['--grpc-keepalive-interval', text], {})['grpc-keepalive-interval']],
  ['gRPC proxy', (text) => readProxyFlags(['--cache-max-age', text]).flags['cache-max-age']],
  ['gateway', (text) => parseFlags(gatewayFlags, ['--retry-delay', text], {}).values['retry-delay']],
];

it.each(DURATION_READERS)('reads durations: %s', async (_name, read, bareMs?: number) => {
  const cases = { '500ms': 500, '1m30s': 90_000, '1.5h': 5_400_000, '1d': 86_400_000, '300': bareMs, soon: undefined };
  for (const [text, ms] of Object.entries(cases)) await expectValue(() => read(text), text, ms);
});

it('reads durations: agent', () => {
  // The agent's duration flags are limited to one hour.
  expect(['500ms', '1m30s', '0.025d', '300'].map(parseDurationFlag)).toEqual([500, 90_000, 2_160_000, 300]);
  expect(() => parseDurationFlag('soon')).toThrow('Expected milliseconds or a duration');
});

describe('the renderer', () => {
  const variables = { ETCDCTL_INSECURE_SKIP_TLS_VERIFY: 'true', ETCDCTL_AUTH_JWT_TOKEN: 'jwt' };

  it('prefers its own settings over etcdctl environment variables', async () => {
    const settings = await readRendererSettings(['-client-insecure=false', '-username', 'web'], variables);
    expect(settings).toMatchObject({ clientInsecure: false, username: 'web', authToken: undefined });
  });

  it('does not enable TLS for a plaintext endpoint when the environment disables verification', async () => {
    expect(await readRendererSettings([], variables)).toMatchObject({ clientInsecure: true, forceTls: false });
  });

  it('accepts a client key without a certificate, as confd does', async () => {
    const warnings: string[] = [];
    const log = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
    const settings = await readRendererSettings([], { ETCDCTL_KEY: 'key.pem' });
    (await openBackends(settings, { environment: {}, resolveSrv: async () => [] }, log)).close();
    expect(warnings).toEqual(['the client key is set without its certificate; ignoring it']);
  });

  it('ignores an invalid value that a flag overrides', async () => {
    expect((await readRendererSettings(['-interval', '5'], { CONFD_INTERVAL: 'soon' })).intervalMs).toBe(5_000);
  });

  it('reads --wait as a delay or a range', async () => {
    const cases = { '50ms': { minMs: 50, maxMs: 200 }, '200ms:1s': { minMs: 200, maxMs: 1_000 } };
    const read = async (text: string) => (await readRendererSettings(['-wait', text])).wait;
    for (const [text, wait] of Object.entries(cases)) expect(await read(text)).toEqual(wait);
    for (const text of ['1s:2s:3s', '2s:1s', '']) await expectValue(() => read(text), text, undefined);
  });
});

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readSettings } from '../../../confd/cli/settings.ts';
import { formatUsage } from '../../../confd/cli/settings-table.ts';
import { UsageError } from '../../../core/util/usage-error.ts';

it('wraps its help text at 80 columns', () => {
  expect(
    formatUsage()
      .split('\n')
      .filter((line) => line.length > 80),
  ).toEqual([]);
});

describe("confd's command line", () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-settings-'));
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));
  const read = async (argv: string[], environment: NodeJS.ProcessEnv = {}) =>
    (await readSettings(['--confdir', directory, ...argv], environment))!;

  it('accepts every flag from confd 0.16 and its final version, with one dash or two', async () => {
    const flags = [
      'auth-token auth-type app-id user-id role-id secret-id path table secret-keyring client-ca-keys client-cert client-key',
      'file filter node prefix separator srv-domain srv-record username password',
    ];
    const switches = 'basic-auth client-insecure keep-stage-file noop onetime sync-only version watch'.split(' ');
    const known = '-backend=etcd -interval=5 -log-level=debug -scheme=https'.split(' ');
    for (const dash of ['-', '--']) {
      for (const flag of flags.join(' ').split(' ')) await read([`${dash}${flag}`, 'x']);
      for (const flag of switches) await read([dash + flag]);
    }
    expect(await read(known)).toMatchObject({ scheme: 'https', intervalMs: 5_000, logLevel: 'debug', warnings: [] });
  });

  it.for([
    ['CONFD_PROXY', 'http://proxy.internal:3128'],
    ['CONFD_PROXY_HTTP_PORT', '3128'],
    ['CONFD_PROXY_HTTPS_PORT', 'tcp://10.0.0.1:443'],
    ['CONFD_TEMPLATE', 'nginx.tmpl'],
    ['CONFD_TEMPLATE', 'https://example.com/nginx.tmpl'],
    ['CONFD_LABEL', 'blue'],
  ] as const)('ignores %s=%s, which cannot be meant for the flag', async ([name, value]) => {
    const { warnings, ...settings } = await read([], { [name]: value });
    expect({ ...settings, warnings: [] }).toEqual(await read([]));
    expect(warnings).toEqual([expect.stringMatching(`^${name} is ignored`)]);
    expect(warnings[0]).not.toContain(value);
  });

  it('still applies valid variables, and rejects invalid flags and route restrictions', async () => {
    const proxy = await read([], { CONFD_PROXY: 'nginx', CONFD_PROXY_HTTP_PORT: '81', CONFD_LABEL: 'a=b' });
    expect(proxy).toMatchObject({ proxy: { name: 'nginx', httpPort: 81 }, labels: { a: 'b' }, warnings: [] });
    expect((await read([], { CONFD_TEMPLATE: '/a:/b' })).templates).toEqual([{ src: '/a', dest: '/b', command: '' }]);
    await expect(read(['--proxy', 'squid'])).rejects.toThrow(UsageError);
    await expect(read(['--proxy', 'nginx'], { CONFD_PROXY_HTTP_PORT: 'x' })).rejects.toThrow(UsageError);
    await expect(read([], { CONFD_ASSIGN_DOMAIN: 'example.com' })).rejects.toThrow(UsageError);
  });

  it("accepts the backend as a positional argument, as confd's maintained fork does", async () => {
    expect(await read(['--watch', 'redis', '--node', 'r:1'])).toMatchObject({
      backends: ['redis'],
      redisNodes: ['r:1'],
    });
    expect(await read(['etcd', '--prefix', 'env'])).toMatchObject({ backends: ['etcd'], prefix: 'env' });
  });

  it.each([
    ['--watch', 'auto'],
    ['--watch --noop', 'none'],
    ['--watch --onetime', 'none'],
    ['--watch --backend env', 'none'],
    ['--interval 10', 'none'],
  ])('with %s, publishes %s by default', async (flags, publish) => {
    expect(await read(flags.split(' '))).toMatchObject({ publish, warnings: [] });
  });

  it('treats a bare --publish as "state" without consuming the next flag', async () => {
    const expected = { publish: 'state', nodeName: 'rack-1' };
    expect(await read(['--publish', '--node-name', 'rack-1'])).toMatchObject(expected);
    expect(await read(['--node-name', 'rack-1', '--publish'])).toMatchObject(expected);
    for (const flags of [['--publish', 'output'], ['--publish=output']]) {
      expect(await read(flags)).toMatchObject({ publish: 'output' });
    }
    await expect(read(['--publish='])).rejects.toThrow('must be one of auto, none, state, output');
  });

  it('warns about flags that have no effect', async () => {
    expect((await read(['-table', 'x', '-auth-type', 'token', '-file', 'y'])).warnings).toEqual([
      '--auth-type has no effect: it only applies to vault',
      '--table has no effect: it only applies to dynamodb',
      '--file has no effect without --backend file',
    ]);
  });

  it('reads every confd.toml field and lets flags override the file', async () => {
    await writeFile(
      join(directory, 'confd.toml'),
      `backend = "redis"
basic_auth = true
client_cakeys = "/ca"
client_cert = "/cert"
client_key = "/key"
client_insecure = true
confdir = "/ignored"
file = ["/a.yaml"]
filter = "*.yaml"
interval = 10
KeepStageFile = true
log-level = "warn"
nodes = ["r:1", "r:2/3"]
noop = true
password = "p"
prefix = "/x"
scheme = "https"
separator = ":"
srv_domain = "example.com"
sync-only = true
username = "u"
auth_token = "t"
auth_type = ""
table = ""
`,
    );
    const file = await read([]);
    expect(file).toMatchObject({
      backends: ['redis'],
      redisNodes: ['r:1', 'r:2/3'],
      clientCa: '/ca',
      clientCert: '/cert',
      clientKey: '/key',
      clientInsecure: true,
      filter: '*.yaml',
      separator: ':',
      username: 'u',
      password: 'p',
      authToken: 't',
      srvRecord: '_redis._tcp.example.com',
      confDir: directory,
      keepStageFile: true,
    });
    expect(await read(['-username', 'v', '-srv-record', '_x._tcp.y', '-backend', 'env'])).toMatchObject({
      username: 'v',
      srvRecord: '_x._tcp.y',
      backends: ['env'],
    });
  });

  it('falls back to ETCDCTL_PEERS if no nodes are specified', async () => {
    const environment = { ETCDCTL_PEERS: 'http://a:1,http://b:2' };
    expect((await read([], environment)).endpoints).toEqual(['http://a:1', 'http://b:2']);
    expect((await read(['-node', 'c:3'], environment)).endpoints).toEqual(['c:3']);
    expect((await read(['-backend', 'redis'], environment)).redisNodes).toEqual(['127.0.0.1:6379']);
  });

  it("falls back to etcdctl's environment variables for connection settings", async () => {
    const environment = {
      ETCDCTL_ENDPOINTS: 'https://a:1, https://b:2',
      ETCDCTL_PEERS: 'http://old:1',
      ETCDCTL_CACERT: 'ca.pem',
      ETCDCTL_CERT: 'cert.pem',
      ETCDCTL_KEY: 'key.pem',
      ETCDCTL_USER: 'web:se:cret',
    };
    const tls = { clientCa: 'ca.pem', clientCert: 'cert.pem', clientKey: 'key.pem' };
    const user = { username: 'web', password: 'se:cret' };
    expect(await read([], environment)).toMatchObject({ endpoints: ['https://a:1', 'https://b:2'], ...tls, ...user });
    expect(await read([], { ...environment, ETCDCTL_USER: 'web', ETCDCTL_PASSWORD: 'p' })).toMatchObject({
      username: 'web',
      password: 'p',
    });
    await expect(read([], { ETCDCTL_USER: 'web' })).rejects.toThrow('ETCDCTL_USER: missing password');
    await writeFile(join(directory, 'confd.toml'), 'client_cert = "own.pem"\n');
    const overridden = await read(['-node', 'c:3'], { ...environment, CONFD_AUTH_TOKEN: 't' });
    expect(overridden).toMatchObject({ endpoints: ['c:3'], clientCa: 'ca.pem', clientCert: 'own.pem', authToken: 't' });
    expect([overridden.clientKey, overridden.username, overridden.password]).toEqual([undefined, undefined, undefined]);
    expect((await read(['-backend', 'redis,etcd'], environment)).clientCa).toBeUndefined();
  });

  it('accepts multiple backends in order and assigns each node to its backend', async () => {
    const argv = ['-backend', 'file,etcd', '-backend', 'redis', '-file', '/a,b.yaml'];
    expect(await read([...argv, '-node', 'rediss://r:1/2', '-node', 's:3'])).toMatchObject({
      backends: ['file', 'etcd', 'redis'],
      files: ['/a,b.yaml'],
      endpoints: ['s:3'],
      redisNodes: ['rediss://r:1/2'],
    });
  });

  it.each([
    [['-backend', 'vault'], '"vault" is not supported; use one of etcdv3, etcd, redis, file, env'],
    [['-backend', 'mysql'], '"mysql" is not a known backend; use one of etcdv3, etcd, redis, file, env'],
    [['-backend', 'etcd,etcdv3'], '--backend: the same backend is specified more than once'],
    [['-backend', 'file'], '--backend file requires --file'],
    [['--watch', 'vault', '--node', 'x'], '--backend: "vault" is not supported'],
    [['etcd', 'redis'], 'unexpected argument "redis"'],
    [['-scheme', 'ftp'], '"ftp" for flag --scheme: must be one of http, https'],
    [['-intervall', '5'], 'unknown flag --intervall: did you mean --interval?'],
  ])('rejects %j with an explanation', async (argv, message) => {
    await expect(read(argv)).rejects.toThrow(UsageError);
    await expect(read(argv)).rejects.toThrow(message);
  });
});

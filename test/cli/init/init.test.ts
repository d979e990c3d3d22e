import { cpSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { runInit } from '../../../cli/init/command.ts';
import { generateSecret } from '../../../client/credentials/token-secret.ts';
import { parseEnvironmentFile, updateEnvironmentFile } from '../../../server/config/environment-file.ts';
import { readServeConfiguration } from '../../../server/config/serve-flags.ts';
import { writeMarker } from '../../../server/storage/disk/marker.ts';
import { createPki } from '../../server/programs/setup/directory.ts';

async function createFixture() {
  const { path } = await createPki();
  const file = path('settings');
  const init = (line: string) => {
    // This host does not have the addresses in the certificates.
    const member = line.startsWith('member') ? ['--data-dir', path(''), '--listen-address', '10.0.0.1'] : [];
    return runInit([...line.replaceAll('@', path('/')).split(' '), '--output', file, ...member]);
  };
  return { path, file, init, read: () => readFileSync(file, 'utf8') };
}

describe('roster init with a subcommand', () => {
  it('derives a secure member configuration from its certificate and is idempotent', async () => {
    const { file, init, read } = await createFixture();
    await init('member --tls @a');
    const { flags, access, warnings } = readServeConfiguration(['--env-file', file], {});
    expect(flags).toMatchObject({
      'initial-cluster': 'a=https://10.0.0.1:2380',
      'client-cert-auth': true,
      'peer-client-cert-auth': true,
    });
    expect([access.rootPassword?.length, warnings, statSync(file).mode & 0o77]).toEqual([32, [], 0]);
    const first = read();
    await init('member --tls @a');
    await expect(init('member --tls @a --name b')).rejects.toThrow(/--force.*ETCD_NAME/s);
    expect(read()).toBe(first);
  });

  it.each([
    ['member --name a', '@a'],
    ['agent --endpoints h', '@root'],
  ])('"%s --force" does not remove TLS', async (line, bundle) => {
    const { init, read } = await createFixture();
    await init(`${line} --tls ${bundle}`);
    const before = read();
    await expect(init(`${line} --force`)).rejects.toThrow('uses TLS; set --tls');
    expect(read()).toBe(before);
  });

  it('makes client certificates optional only on request', async () => {
    const { init, read } = await createFixture();
    await expect(init('member --client-cert-optional')).rejects.toThrow('requires --tls');
    await init('member --tls @a');
    const before = read();
    expect(before).not.toContain('OPTIONAL');
    await init('member --tls @a --client-cert-optional');
    await init('member --tls @a');
    expect(read()).toBe(`${before}ETCD_CLIENT_CERT_OPTIONAL=true\n`);
  });

  it('connects a service with a token file and a CA, without copying the secret', async () => {
    const { path, init, read } = await createFixture();
    const line = 'backup --endpoints h --cacert @a/ca.pem --token-file @token';
    writeFileSync(path('token'), 'wrong');
    await expect(init(line)).rejects.toThrow('not an API token');
    writeFileSync(path('token'), generateSecret());
    await init(line);
    expect(read().trim().split('\n').sort()).toEqual([
      `ETCDCTL_CACERT=${path('a/ca.pem')}`,
      'ETCDCTL_ENDPOINTS=https://h:2379',
      `ETCDCTL_TOKEN_FILE=${path('token')}`,
    ]);
  });

  it('neither enables compaction nor claims to protect data in an existing data directory', async () => {
    const { path, init, read } = await createFixture();
    writeMarker(path('roster.json'), { format: 1, identity: { clusterId: 1n, memberId: 2n } });
    expect(await init('member --tls @a')).toContain('do not enable authentication');
    expect(read()).not.toMatch(/COMPACTION|PASSWORD/);
  });

  it.each([
    ['--token-file @token --api 8500', '--api 8500 --api-require-token'],
    ['--token-file @token --api /run/api.sock', '--api /run/api.sock'],
    ['--api 8500', '--api 8500'],
  ])('"agent %s" adds "%s" once', async (line, added) => {
    const { path, init, read } = await createFixture();
    writeFileSync(path('token'), generateSecret());
    for (let run = 0; run < 2; run++) await init(`agent --endpoints h ${line}`);
    expect(read()).toContain(`REGISTRATOR_FLAGS="--files /etc/roster/services.d ${added}"`);
  });

  it('does not lock the clients out of an existing API', async () => {
    const { file, path, init, read } = await createFixture();
    writeFileSync(path('token'), generateSecret());
    writeFileSync(file, 'REGISTRATOR_FLAGS=--api 8500');
    await init('agent --endpoints h --token-file @token --api 8500');
    await expect(init('agent --endpoints h --token-file @token --api 8501')).rejects.toThrow('lock out');
    expect(read()).not.toContain('--api-require-token');
  });

  it("keeps the operator's settings, even with --force", async () => {
    const { file, init, read } = await createFixture();
    writeFileSync(file, '# mine\nETCDCTL_ENDPOINTS=old\nREGISTRATOR_FLAGS=--ttl 5\nOTHER=1');
    await init('agent --endpoints a,b:1,::1 --no-docker --force');
    expect(read()).toBe(`# mine
OTHER=1
ETCDCTL_ENDPOINTS="http://a:2379,http://b:1,http://[::1]:2379"
REGISTRATOR_FLAGS="--no-docker --ttl 5"
`);
  });

  it.each([
    ['member --tls @root', 'does not contain a member certificate'],
    ['member --tls @a --address 10.0.0.2', 'is not valid for 10.0.0.2'],
    ['member --tls @a --members b=10.0.0.1', 'is not listed in --members'],
    ['member --tls @missing', 'cannot read'],
    ['member --name a --members a=h,b=h', 'same address'],
    ['agent --endpoints h --tls @a', 'does not contain a client certificate'],
    ['agent --endpoints http://h:1 --tls @root', 'does not use TLS'],
    ['backup --endpoints h --tls @root', 'does not match'],
    ['renderer', 'requires --endpoints'],
    ['--tls @a', 'expected member, agent'],
  ])('rejects "%s" and writes nothing', async (line, reason) => {
    const { path, file, init } = await createFixture();
    cpSync(path('a/key.pem'), path('root/key.pem'));
    await expect(init(line)).rejects.toThrow(reason);
    expect(existsSync(file)).toBe(false);
  });
});

it('an environment file round-trips any sequence of updates', async () => {
  const value = fc.option(fc.string({ unit: fc.constantFrom(...'A=# \n"\'\\$`é') }), { nil: undefined });
  await fc.assert(
    fc.property(fc.array(fc.dictionary(fc.constantFrom('A', 'B', 'C'), value)), (updates) => {
      const text = updates.reduce((content, changes) => updateEnvironmentFile(content, '', changes), '# comment');
      const variables = parseEnvironmentFile(text, '').map(({ name, value }) => [name, value]);
      expect(Object.fromEntries(variables)).toEqual(Object.assign({}, ...updates));
    }),
  );
});

import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, describe, expect, it, type TestContext } from 'vitest';
import { RecordCipher } from '../../../client/certificates/record-cipher.ts';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { parseCertificate } from '../../../lib/certificates/certificate.ts';
import { formatGroupPrefix } from '../../../model/certificates/record-keys.ts';
import { replaceValue } from '../../../model/certificates/register.ts';
import { hasOpenssl, TestCa } from '../../server/transport/tls/certificate-authority.ts';
import { startEtcd } from '../../support/etcd.ts';
import { requirePeers } from '../../support/peers.ts';
import { rosterctlMain } from '../../support/roster.ts';
import { type Build, DEBIAN_BUILDS, selectBuilds } from './builds.ts';
import { HttpsRig, handshake, readStates, until } from './https-rig.ts';

const PREFIX = formatGroupPrefix('default');

describe.skipIf(!hasOpenssl).concurrent('stored certificates', () => {
  let authority: TestCa | undefined;
  afterAll(() => authority?.remove());
  const issue = (host: string) => {
    authority ??= new TestCa('sites');
    const { cert, key } = authority.issue('site', { altNames: `DNS:${host}` });
    return { pem: cert + key, serial: new X509Certificate(cert).serialNumber };
  };

  async function open(build: Build, context: TestContext, store?: { endpoint: string }) {
    if (build.program === undefined) context.skip();
    const rig = new HttpsRig(build);
    context.onTestFinished(() => rig.close());
    await rig.open(undefined, store && { store });
    const [first] = rig.balancers;
    const run = (...args: string[]) =>
      promisify(execFile)(process.execPath, [
        rosterctlMain,
        '--endpoints',
        first.store.endpoint,
        'certificate',
        ...args,
        `--secret-key-file=${rig.keyFile}`,
      ]);
    const importFor = async (host: string) => {
      const { pem, serial } = issue(host);
      await writeFile(join(first.directory, 'import.pem'), pem);
      await run('import', join(first.directory, 'import.pem'));
      return serial;
    };
    const expectServed = (host: string, serial: string) =>
      until(async () => {
        for (const each of rig.balancers) expect((await handshake(each, host)).serialNumber).toBe(serial);
      });
    return { rig, first, run, importFor, expectServed };
  }

  it.for(selectBuilds([...DEBIAN_BUILDS, 'caddy-newest']))(
    'are merged with the directory, replaced and deleted with %s',
    async ([, build], context) => {
      const { rig, first, run, importFor, expectServed } = await open(build, context);
      const own = issue('own.w.test');
      for (const { certificateDir } of rig.balancers) await writeFile(join(certificateDir, 'own.pem'), own.pem);
      await first.register('web/1', ['*.w.test', 'a.w.test', 'own.w.test']);
      const serial = await importFor('*.w.test');
      await Promise.all(
        rig.balancers.map((each) =>
          each.start([`--secret-key-file=${rig.keyFile}`, `--certificate-dir=${each.certificateDir}`]),
        ),
      );
      for (const host of ['a.w.test', 'b.w.test']) await expectServed(host, serial);
      await expectServed('own.w.test', own.serial);
      expect(await first.ask('b.w.test', '/', { ca: authority!.cert })).toBe('web');

      await expectServed('a.w.test', await importFor('*.w.test'));
      await until(async () =>
        expect(await readStates(first)).toEqual({ '*.w.test': 'valid imported', 'own.w.test': 'valid directory' }),
      );
      await run('delete', '*.w.test');
      for (const each of rig.balancers) await until(() => expect(handshake(each, 'b.w.test')).rejects.toThrow());
      await expectServed('own.w.test', own.serial);
    },
  );

  it('resist a writer without the key file, on etcd', async (context) => {
    const { haproxy, etcd } = requirePeers(context, 'haproxy', 'etcd');
    const store = await startEtcd(etcd);
    context.onTestFinished(() => store.stop());
    const { rig, first, run, importFor, expectServed } = await open(
      { proxy: 'haproxy', program: haproxy },
      context,
      store,
    );
    const { client } = first;
    const read = async (host: string) => Buffer.from((await client.get(`${PREFIX}imported/${host}`))!.value).toString();
    const write = (host: string, value: string) => client.put(`${PREFIX}imported/${host}`, value);
    const hosts = ['replayed.test', 'removed.test', 'forged.test', 'moved.test'];
    await first.register('web/1', [...hosts, 'deleted.test']);
    await importFor('deleted.test');
    await importFor('replayed.test');
    const [deleted, replaced] = [await read('deleted.test'), await read('replayed.test')];
    for (const host of ['deleted.test', 'replayed.test']) await run('delete', host);
    const tombstone = await read('replayed.test');
    const serials = new Map<string, string>();
    for (const host of hosts) serials.set(host, await importFor(host));
    await rig.start(['--publish=output']);
    for (const [host, serial] of serials) await expectServed(host, serial);

    // The forger even knows the name of the key.
    const forger = new RecordCipher(SecretKeys.parse(SecretKeys.generateKeyLine('k1'), 'file'), 'default');
    const content = replaceValue(undefined, { ...parseCertificate(issue('forged.test').pem), id: 'x', rank: 2 ** 50 });
    const forged = forger.encrypt({ path: 'imported/forged.test', content });
    await write('forged.test', forged);
    await write('moved.test', tombstone);
    await write('deleted.test', deleted);
    await client.delete(`${PREFIX}imported/removed.test`);
    for (const earlier of [replaced, tombstone]) {
      await write('replayed.test', earlier);
      await until(async () => expect(await read('replayed.test')).not.toBe(earlier));
    }
    await until(async () =>
      expect((await first.readReport())!.routing!.certificateProblems[0]).toMatch(
        /cannot read .*forged.test.*moved.test/,
      ),
    );
    await until(() => read('removed.test'));
    expect(await read('forged.test')).toBe(forged);

    // A restart makes the renderers apply everything that they have read.
    await rig.start(['--publish=output'], true);
    for (const [host, serial] of serials) await expectServed(host, serial);
    await expect(handshake(first, 'deleted.test')).rejects.toThrow();
    const { kvs } = await client.getPrefix('/');
    const visible = [...kvs.map(({ value }) => Buffer.from(value).toString()), ...rig.balancers.map(({ log }) => log)];
    expect(visible.join()).toContain('crt-list');
    expect(visible.join()).not.toMatch(/PRIVATE KEY|MIGHAgEAMBMG/);

    await store.stop();
    await first.stopRenderer();
    first.launch([`--secret-key-file=${rig.keyFile}`]);
    for (const [host, serial] of serials) await expectServed(host, serial);
  });

  it('stay within their group', async (context) => {
    const { haproxy } = requirePeers(context, 'haproxy');
    const { rig, first, importFor } = await open({ proxy: 'haproxy', program: haproxy }, context);
    const [, second] = rig.balancers;
    await first.register('web/1', ['a.test']);
    await importFor('a.test');
    const keyFlag = `--secret-key-file=${rig.keyFile}`;
    await Promise.all([first.start([keyFlag]), second.start([keyFlag, '--certificate-group=internal'])]);
    await until(async () => expect(await readStates(first)).toEqual({ 'a.test': 'valid imported' }));
    expect(await readStates(second)).toEqual({ 'a.test': 'missing -' });
  });
});

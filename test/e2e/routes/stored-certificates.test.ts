import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, describe, expect, it, type TestContext } from 'vitest';
import { RecordCipher } from '../../../client/certificates/record-cipher.ts';
import { SecretKeys } from '../../../client/secrets/secret-keys.ts';
import { parseCertificate } from '../../../lib/certificates/certificate.ts';
import { formatGroupPrefix } from '../../../model/certificates/record-keys.ts';
import { replaceValue } from '../../../model/certificates/register.ts';
import { issueCertificate } from '../../../server/transport/tls/issue.ts';
import { hasOpenssl, TestCa } from '../../server/transport/tls/certificate-authority.ts';
import { startEtcd } from '../../support/etcd.ts';
import { issueOdd } from '../../support/odd-certificates.ts';
import { requirePeers } from '../../support/peers.ts';
import { rosterctlMain } from '../../support/roster.ts';
import { CTL_TIMEOUT_FLAGS } from '../../support/timeouts.ts';
import { type Build, DEBIAN_BUILDS, selectBuilds } from './builds.ts';
import { HttpsRig, handshake, readStates, until } from './https-rig.ts';

const PREFIX = formatGroupPrefix('default');
const oddCa = await issueCertificate({ subject: { CN: 'odd CA' }, usage: 'ca', validityDays: 400 });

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
        ...CTL_TIMEOUT_FLAGS,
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

  it.for(selectBuilds(['nginx', 'haproxy', 'caddy-newest']))(
    'are merged with the directory, replaced and deleted with %s',
    async ([, build], context) => {
      const { rig, first, run, importFor, expectServed } = await open(build, context);
      // HAProxy would prefer the wildcard's key type.
      const pem = issueOdd('own.w.test', 'rsa', oddCa);
      const own = { pem, serial: new X509Certificate(pem).serialNumber };
      for (const { certificateDir } of rig.balancers) await writeFile(join(certificateDir, 'own.pem'), own.pem);
      await first.register('web/1', ['*.w.test', 'a.w.test']);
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
      await until(async () => expect(await readStates(first)).toMatchObject({ '*.w.test': 'valid imported' }));
      await run('delete', '*.w.test');
      // Not `rejects`: Vitest reports a failed attempt in any concurrent test that ends while it is pending.
      for (const each of rig.balancers) {
        await until(async () => expect(await handshake(each, 'b.w.test').catch(() => 'rejected')).toBe('rejected'));
      }
      await expectServed('own.w.test', own.serial);
      expect(await first.ask('own.w.test', '/', { ca: oddCa.cert })).toBe('web');
    },
  );

  it.for(selectBuilds(DEBIAN_BUILDS))(
    'block neither routes nor other certificates if %s rejects them',
    async ([, build], context) => {
      const { first } = await open(build, context);
      const good = issue('good.test');
      const odd = (['sha1', 'secp256k1', 'explicitCurve'] as const).map((kind) =>
        issueOdd(`${kind}.test`, kind, oddCa),
      );
      for (const [at, pem] of [...odd, good.pem].entries())
        await writeFile(join(first.certificateDir, `${at}.pem`), pem);
      // At first, no route uses any of them.
      await first.start([`--certificate-dir=${first.certificateDir}`]);
      await first.register('web/1', ['sha1.test', 'secp256k1.test', 'explicitcurve.test', 'good.test']);
      await first.applied();
      expect(await first.ask('sha1.test')).toBe('web');
      await until(async () => expect((await handshake(first, 'good.test')).serialNumber).toBe(good.serial));
      await until(async () => expect(first.log).toContain('clients do not support the curve secp256k1'));
      if (build.proxy === 'caddy')
        await until(async () =>
          expect(first.log).toContain('rejects the directory certificate for explicitcurve.test'),
        );
    },
  );

  it('are served after a restart without the key file, which is reported until it is back', async (context) => {
    const { haproxy } = requirePeers(context, 'haproxy');
    const { rig, first, importFor } = await open({ proxy: 'haproxy', program: haproxy }, context);
    const flags = [`--secret-key-file=${rig.keyFile}`];
    const readProblems = async () => (await first.readReport())?.routing?.certificateProblems;
    await first.register('web/1', ['a.test']);
    const serial = await importFor('a.test');
    await first.start(flags);
    await rm(rig.keyFile);
    await first.start(flags, true);
    expect((await handshake(first, 'a.test')).serialNumber).toBe(serial);
    await until(async () => expect(await readProblems()).toEqual([expect.stringMatching(/key file .*no such file/)]));
    await writeFile(rig.keyFile, rig.keyText, { mode: 0o600 });
    await until(async () => expect(await readProblems()).toEqual([]));
  });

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

import { rmSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { openTlsFiles, type WatchedTlsFiles } from '../../../../server/transport/tls/files.ts';
import { closeAll, pollUntil as settled, startMember } from '../../member/peer/harness.ts';
import { hasOpenssl, type LeafCertificate, TestCa, TlsDirectory } from './certificate-authority.ts';
import { createRecordingLog, waitUntil } from './server.ts';

/** Tests changing TLS files while they are in use. */
describe.skipIf(!hasOpenssl)('TLS files', () => {
  let ourCa: TestCa;
  let otherCa: TestCa;
  const directories: TlsDirectory[] = [];
  const openFiles: WatchedTlsFiles[] = [];
  beforeAll(() => {
    ourCa = new TestCa('ours');
    otherCa = new TestCa('theirs');
  });
  afterEach(async () => {
    for (const files of openFiles.splice(0)) files.close();
    await closeAll();
  });
  afterAll(() => {
    ourCa.remove();
    otherCa.remove();
    for (const directory of directories) directory.remove();
  });

  async function start(leaf: LeafCertificate, ca: string, policy = {}) {
    const directory = new TlsDirectory();
    directories.push(directory);
    const paths = {
      certFile: directory.write('cert', leaf.cert),
      keyFile: directory.write('key', leaf.key),
      dialCertFile: '',
      dialKeyFile: '',
      caFile: directory.write('ca', ca),
      crlFile: directory.write('crl', ourCa.revoke()),
    };
    const { lines, log } = createRecordingLog();
    const files = await openTlsFiles(paths, policy, log, 20);
    openFiles.push(files);
    const findLogLines = (text: string) =>
      lines.filter(({ msg, reason }) => `${msg}: ${String(reason)}`.includes(text));
    return { folder: directory, files, tls: files.tls, said: findLogLines, lines, paths };
  }

  it('are ignored if invalid, and the reason is logged once', async () => {
    const { folder, tls, said, paths } = await start(ourCa.issue('a'), ourCa.cert);
    const before = tls.credentials;
    const next = ourCa.issue('b');
    const expectIgnored = async (change: () => void, text: string) => {
      const previousCount = said(text).length;
      change();
      await waitUntil(() => said(text).length > previousCount);
      // The files are rechecked several times without logging again.
      await new Promise((resolve) => setTimeout(resolve, 100));
      expect(said(text)).toHaveLength(previousCount + 1);
      expect(said(text)[previousCount]).toMatchObject({ level: 40 });
      expect(tls.credentials).toBe(before);
    };
    await expectIgnored(
      () => folder.write('cert', next.cert),
      `${paths.keyFile}: the private key does not match the certificate in ${paths.certFile}`,
    );
    await expectIgnored(
      () => folder.write('cert', next.cert.slice(0, 200)),
      `${paths.certFile}: PEM block 1 (CERTIFICATE) is incomplete`,
    );
    await expectIgnored(() => folder.write('cert', ''), `${paths.certFile}: no certificate found`);
    folder.write('cert', next.cert);
    await expectIgnored(() => folder.write('key', ''), `cannot use the TLS file ${paths.keyFile}`);
    folder.write('key', next.key);
    // A truncated bundle would lock out clients of the other CA. An empty bundle would make OpenSSL trust every public
    // CA.
    const bundle = ourCa.cert + otherCa.cert;
    await expectIgnored(
      () => folder.write('ca', bundle.slice(0, bundle.length - 100)),
      `${paths.caFile}: PEM block 2 (CERTIFICATE) is`,
    );
    await expectIgnored(() => folder.write('ca', ''), `${paths.caFile}: no certificate found`);
    folder.write('ca', bundle);
    await expectIgnored(() => folder.write('crl', 'x'), `cannot use the TLS file ${paths.crlFile}`);
    await expectIgnored(() => rmSync(paths.crlFile), `${paths.crlFile}: ENOENT`);
    folder.write('crl', ourCa.revoke());
    await waitUntil(() => said('TLS files reloaded').length > 0);
    expect(tls.credentials.own).toEqual(next);
    expect(tls.credentials.ca).toHaveLength(2);
  });

  it('are named in the error if invalid at startup', async () => {
    const { paths, folder } = await start(ourCa.issue('a'), ourCa.cert);
    const { log } = createRecordingLog();
    const openWith = (change: object) => openTlsFiles({ ...paths, ...change }, {}, log);
    await expect(openWith({ certFile: '/none' })).rejects.toThrow(/^cannot use the TLS file \/none: ENOENT/);
    const other = folder.write('other', ourCa.issue('x').key);
    await expect(openWith({ keyFile: other })).rejects.toThrow(/other: the private key does not match the certificate/);
    await expect(openWith({ crlFile: paths.caFile })).rejects.toThrow(/no X509 CRL block found/);
  });

  it('trigger a warning if the certificate is expired or not yet valid', async () => {
    const past = ourCa.issue('past', { start: '20200101000000Z', end: '20210101000000Z' });
    expect((await start(past, ourCa.cert)).said('the TLS certificate has expired')).toHaveLength(1);
    const early = ourCa.issue('early', { start: '20900101000000Z', end: '20910101000000Z' });
    expect((await start(early, ourCa.cert)).said('the TLS certificate is not valid yet')).toHaveLength(1);
  });

  it('take effect on the next peer connection after a change, in both directions', async () => {
    const policy = { demandCertificate: true, checkAddress: true };
    const [one, two] = [
      await start(ourCa.issue('one'), ourCa.cert, policy),
      await start(ourCa.issue('two'), ourCa.cert, policy),
    ];
    const url = 'https://127.0.0.1:0';
    const members = [
      await startMember(1n, { tls: one.tls, url }),
      await startMember(2n, { tls: two.tls, url }),
    ] as const;
    const [first, second] = members;
    const tryConnect = async () => {
      first.transport.setMembers([]);
      first.transport.setMembers([second.address()]);
      const counters = () => first.transport.counters().get(2n)!;
      await settled(() => counters().connections === 2 || counters().dialsFailed > 1);
      return counters().connections === 2;
    };
    expect(await tryConnect()).toBe(true);
    // The accepting side rotates first. The dialing side must then trust the new CA and present a certificate issued by
    // it.
    const replace = async (side: typeof one, change: () => void) => {
      const before = side.said('TLS files reloaded').length;
      change();
      await waitUntil(() => side.said('TLS files reloaded').length > before);
    };
    const [newOne, newTwo] = [otherCa.issue('one'), otherCa.issue('two')];
    await replace(two, () => {
      for (const [name, text] of [
        ['cert', newTwo.cert],
        ['key', newTwo.key],
        ['ca', otherCa.cert],
      ] as const) {
        two.folder.write(name, text);
      }
    });
    expect(await tryConnect()).toBe(false);
    await replace(one, () => {
      for (const [name, text] of [
        ['cert', newOne.cert],
        ['key', newOne.key],
        ['ca', otherCa.cert],
      ] as const) {
        one.folder.write(name, text);
      }
    });
    expect(await tryConnect()).toBe(true);
    // Connections to and from a member with a revoked certificate are rejected.
    await replace(two, () => two.folder.write('crl', otherCa.revoke(newOne)));
    expect(await tryConnect()).toBe(false);
    expect(second.log.some(({ reason }) => /is revoked$/.test(String(reason)))).toBe(true);
    await replace(two, () => two.folder.write('crl', ourCa.revoke()));
    await replace(one, () => one.folder.write('crl', otherCa.revoke(newTwo)));
    expect(await tryConnect()).toBe(false);
    expect(first.log.some(({ reason }) => /is revoked$/.test(String(reason)))).toBe(true);
  });
});

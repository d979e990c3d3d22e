import { rmSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { openTlsFiles, type TlsFiles } from '../../../../server/transport/tls/files.ts';
import { closeAll, until as settled, startMember } from '../../member/peer/rig.ts';
import { Authority, hasOpenssl, type Leaf, TlsFolder } from './authority.ts';
import { recordingLog, until } from './server.ts';

/** Tests changing TLS files while they are in use. */
describe.skipIf(!hasOpenssl)('TLS files', () => {
  let ours: Authority;
  let theirs: Authority;
  const folders: TlsFolder[] = [];
  const open: TlsFiles[] = [];
  beforeAll(() => {
    ours = new Authority('ours');
    theirs = new Authority('theirs');
  });
  afterEach(async () => {
    for (const files of open.splice(0)) files.close();
    await closeAll();
  });
  afterAll(() => {
    ours.remove();
    theirs.remove();
    for (const folder of folders) folder.remove();
  });

  async function start(leaf: Leaf, ca: string, policy = {}) {
    const folder = new TlsFolder();
    folders.push(folder);
    const paths = {
      certFile: folder.write('cert', leaf.cert),
      keyFile: folder.write('key', leaf.key),
      dialCertFile: '',
      dialKeyFile: '',
      caFile: folder.write('ca', ca),
      crlFile: folder.write('crl', ours.revoke()),
    };
    const { lines, log } = recordingLog();
    const files = await openTlsFiles(paths, policy, log, 20);
    open.push(files);
    const said = (text: string) => lines.filter(({ msg, reason }) => `${msg}: ${String(reason)}`.includes(text));
    return { folder, files, tls: files.tls, said, lines, paths };
  }

  it('are ignored if invalid, and the reason is logged once', async () => {
    const { folder, tls, said, paths } = await start(ours.issue('a'), ours.cert);
    const before = tls.credentials;
    const next = ours.issue('b');
    const bad = async (change: () => void, text: string) => {
      const known = said(text).length;
      change();
      await until(() => said(text).length > known);
      // The files are rechecked several times without logging again.
      await new Promise((resolve) => setTimeout(resolve, 100));
      expect(said(text)).toHaveLength(known + 1);
      expect(said(text)[known]).toMatchObject({ level: 40 });
      expect(tls.credentials).toBe(before);
    };
    await bad(
      () => folder.write('cert', next.cert),
      `${paths.keyFile}: the private key does not match the certificate in ${paths.certFile}`,
    );
    await bad(
      () => folder.write('cert', next.cert.slice(0, 200)),
      `${paths.certFile}: PEM block 1 (CERTIFICATE) is incomplete`,
    );
    await bad(() => folder.write('cert', ''), `${paths.certFile}: no certificate found`);
    folder.write('cert', next.cert);
    await bad(() => folder.write('key', ''), `cannot use the TLS file ${paths.keyFile}`);
    folder.write('key', next.key);
    // A truncated bundle would lock out clients of the other CA. An empty bundle would make OpenSSL trust every public
    // CA.
    const bundle = ours.cert + theirs.cert;
    await bad(
      () => folder.write('ca', bundle.slice(0, bundle.length - 100)),
      `${paths.caFile}: PEM block 2 (CERTIFICATE) is`,
    );
    await bad(() => folder.write('ca', ''), `${paths.caFile}: no certificate found`);
    folder.write('ca', bundle);
    await bad(() => folder.write('crl', 'x'), `cannot use the TLS file ${paths.crlFile}`);
    await bad(() => rmSync(paths.crlFile), `${paths.crlFile}: ENOENT`);
    folder.write('crl', ours.revoke());
    await until(() => said('TLS files reloaded').length > 0);
    expect(tls.credentials.own).toEqual(next);
    expect(tls.credentials.ca).toHaveLength(2);
  });

  it('are named in the error if invalid at startup', async () => {
    const { paths, folder } = await start(ours.issue('a'), ours.cert);
    const { log } = recordingLog();
    const opened = (change: object) => openTlsFiles({ ...paths, ...change }, {}, log);
    await expect(opened({ certFile: '/none' })).rejects.toThrow(/^cannot use the TLS file \/none: ENOENT/);
    const other = folder.write('other', ours.issue('x').key);
    await expect(opened({ keyFile: other })).rejects.toThrow(/other: the private key does not match the certificate/);
    await expect(opened({ crlFile: paths.caFile })).rejects.toThrow(/no X509 CRL block found/);
  });

  it('trigger a warning if the certificate is expired or not yet valid', async () => {
    const past = ours.issue('past', { start: '20200101000000Z', end: '20210101000000Z' });
    expect((await start(past, ours.cert)).said('the TLS certificate has expired')).toHaveLength(1);
    const early = ours.issue('early', { start: '20900101000000Z', end: '20910101000000Z' });
    expect((await start(early, ours.cert)).said('the TLS certificate is not valid yet')).toHaveLength(1);
  });

  it('take effect on the next peer connection after a change, in both directions', async () => {
    const demand = { demandCertificate: true, checkAddress: true };
    const [one, two] = [
      await start(ours.issue('one'), ours.cert, demand),
      await start(ours.issue('two'), ours.cert, demand),
    ];
    const url = 'https://127.0.0.1:0';
    const members = [
      await startMember(1n, { tls: one.tls, url }),
      await startMember(2n, { tls: two.tls, url }),
    ] as const;
    const [first, second] = members;
    const reach = async () => {
      first.transport.setMembers([]);
      first.transport.setMembers([second.address()]);
      const counters = () => first.transport.counters().get(2n)!;
      await settled(() => counters().connections === 2 || counters().dialsFailed > 1);
      return counters().connections === 2;
    };
    expect(await reach()).toBe(true);
    // The accepting side rotates first. The dialing side must then trust the new CA and present a certificate issued by
    // it.
    const replace = async (side: typeof one, change: () => void) => {
      const before = side.said('TLS files reloaded').length;
      change();
      await until(() => side.said('TLS files reloaded').length > before);
    };
    const [newOne, newTwo] = [theirs.issue('one'), theirs.issue('two')];
    await replace(two, () => {
      for (const [name, text] of [
        ['cert', newTwo.cert],
        ['key', newTwo.key],
        ['ca', theirs.cert],
      ] as const) {
        two.folder.write(name, text);
      }
    });
    expect(await reach()).toBe(false);
    await replace(one, () => {
      for (const [name, text] of [
        ['cert', newOne.cert],
        ['key', newOne.key],
        ['ca', theirs.cert],
      ] as const) {
        one.folder.write(name, text);
      }
    });
    expect(await reach()).toBe(true);
    // Connections to and from a member with a revoked certificate are rejected.
    await replace(two, () => two.folder.write('crl', theirs.revoke(newOne)));
    expect(await reach()).toBe(false);
    expect(second.log.some(({ reason }) => /is revoked$/.test(String(reason)))).toBe(true);
    await replace(two, () => two.folder.write('crl', ours.revoke()));
    await replace(one, () => one.folder.write('crl', theirs.revoke(newTwo)));
    expect(await reach()).toBe(false);
    expect(first.log.some(({ reason }) => /is revoked$/.test(String(reason)))).toBe(true);
  });
});

import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { readServeFlags } from '../../../../server/config/serve-flags.ts';
import { openMemberTls } from '../../../../server/transport/tls/member-tls.ts';
import { createSelfSignedCertificate, ensureSelfSignedFiles } from '../../../../server/transport/tls/self-signed.ts';
import { closeAll, startMember, waitForConnection } from '../../member/peer/harness.ts';
import { hasOpenssl, TlsDirectory } from './certificate-authority.ts';
import { createRecordingLog, get, handshake, startTlsServer } from './server.ts';

const DAY_MS = 86_400_000;
const NOW_MS = Math.floor(Date.now() / 1000) * 1000;
const directories: TlsDirectory[] = [];
const createTlsDirectory = () => directories[directories.push(new TlsDirectory()) - 1]!;
afterEach(async () => {
  await closeAll();
  for (const directory of directories.splice(0)) directory.remove();
});

describe('a self-signed certificate', () => {
  it('is valid for the given hosts and years', async () => {
    const { cert } = await createSelfSignedCertificate(['10.0.0.1', '::1', 'm.example'], 30, NOW_MS);
    const certificate = new X509Certificate(cert);
    expect(certificate.subjectAltName).toBe('IP Address:10.0.0.1, IP Address:0:0:0:0:0:0:0:1, DNS:m.example');
    expect(certificate.checkIP('::1')).toBe('::1');
    expect(certificate.checkHost('m.example')).toBe('m.example');
    expect(certificate.checkHost('n.example')).toBeUndefined();
    expect(Date.parse(certificate.validTo)).toBe(NOW_MS + 30 * 365 * DAY_MS);
    expect(certificate.verify(certificate.publicKey)).toBe(true);
    expect(new X509Certificate((await createSelfSignedCertificate([], 1, NOW_MS)).cert).serialNumber).not.toBe(
      certificate.serialNumber,
    );
  });

  it.skipIf(!hasOpenssl)('passes strict openssl verification for server and client use', async () => {
    const path = createTlsDirectory().write('cert', (await createSelfSignedCertificate(['127.0.0.1'], 1, NOW_MS)).cert);
    for (const purpose of ['sslserver', 'sslclient']) {
      const args = ['verify', '-x509_strict', '-purpose', purpose, '-verify_ip', '127.0.0.1', '-CAfile', path, path];
      expect(execFileSync('openssl', args).toString()).toContain(': OK');
    }
  });

  it('is reused as long as it is valid', async () => {
    const path = join(createTlsDirectory().path, 'fixtures', 'client');
    const generated = await ensureSelfSignedFiles(path, ['127.0.0.1'], 1, NOW_MS);
    const readCert = () => readFileSync(generated.certFile, 'utf8');
    const first = readCert();
    expect(statSync(generated.keyFile).mode & 0o777).toBe(0o600);
    expect(generated.expiresAt?.getTime()).toBe(NOW_MS + 365 * DAY_MS);
    const isRegenerated = async (hosts: string[], nowMs: number) =>
      (await ensureSelfSignedFiles(path, hosts, 1, nowMs)).expiresAt !== undefined;
    expect(await isRegenerated(['127.0.0.1'], NOW_MS + 363 * DAY_MS)).toBe(false);
    expect(readCert()).toBe(first);
    expect(await isRegenerated(['127.0.0.1', 'm.example'], NOW_MS)).toBe(true);
    expect(readCert()).not.toBe(first);
    expect(await isRegenerated(['127.0.0.1'], NOW_MS + 364 * DAY_MS + 1)).toBe(true);
  });
});

describe('auto-tls', () => {
  it('serves clients with a certificate that persists across restarts', async () => {
    const dataDir = join(createTlsDirectory().path, 'data');
    const seen: string[] = [];
    for (let i = 0; i < 2; i++) {
      const server = await startTlsServer(dataDir, ['--auto-tls']);
      try {
        const ca = readFileSync(join(dataDir, 'fixtures', 'client', 'cert.pem'), 'utf8');
        seen.push(ca);
        expect(await get(server.port, { ca })).toBe(200);
        expect((await handshake(server.port, {})).error).toBe('DEPTH_ZERO_SELF_SIGNED_CERT');
      } finally {
        await server.stop();
      }
    }
    expect(seen[0]).toBe(seen[1]);
  });

  it('connects members with self-signed certificates', async () => {
    const { log } = createRecordingLog();
    const open = (dataDir: string) => {
      const urls = ['--listen-peer-urls', 'https://127.0.0.1:0', '--data-dir', dataDir];
      return openMemberTls(readServeFlags([...urls, '--peer-auto-tls'], {}), log);
    };
    const [first, second] = [
      await open(join(createTlsDirectory().path, 'a')),
      await open(join(createTlsDirectory().path, 'b')),
    ];
    try {
      const url = 'https://127.0.0.1:0';
      const one = await startMember(1n, { tls: first.peer!, url });
      const two = await startMember(2n, { tls: second.peer!, url });
      one.transport.setMembers([two.address()]);
      await waitForConnection(one, two);
      expect({ firstClient: first.client, secondClient: second.client }).toEqual({
        firstClient: undefined,
        secondClient: undefined,
      });
    } finally {
      first.close();
      second.close();
    }
  });

  it('is ignored for http:// URLs and logs a message', async () => {
    const { lines, log } = createRecordingLog();
    const tls = await openMemberTls(
      readServeFlags(['--auto-tls', '--client-cert-auth', '--trusted-ca-file', 'x'], {}),
      log,
    );
    tls.close();
    expect(tls.client).toBeUndefined();
    expect(lines.map(({ msg }) => msg)).toEqual([
      'ignoring --client-cert-auth, --auto-tls for a URL that does not use TLS',
    ]);
  });
});

import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  hasOpenssl,
  type LeafCertificate,
  TestCa,
  TlsDirectory,
} from '../../server/transport/tls/certificate-authority.ts';
import { startTlsServer } from '../../server/transport/tls/server.ts';
import { rosterctl } from '../run-ctl.ts';

describe.skipIf(!hasOpenssl)('rosterctl over TLS', () => {
  let trustedCa: TestCa;
  let files: TlsDirectory;
  let server: Awaited<ReturnType<typeof startTlsServer>>;
  let paths: Record<'ca' | 'cert' | 'key', string>;
  const ctl = (line: string, scheme = 'https://') =>
    rosterctl(line.split(' '), {
      env: { ETCDCTL_ENDPOINTS: `${scheme}127.0.0.1:${server.port}`, ETCDCTL_DIAL_TIMEOUT: '1s' },
    });

  beforeAll(async () => {
    trustedCa = new TestCa('ours');
    files = new TlsDirectory();
    const [serverLeaf, user] = [trustedCa.issue('server'), trustedCa.issue('user')];
    paths = {
      ca: files.write('ca', trustedCa.cert),
      cert: files.write('user-cert', user.cert),
      key: files.write('user-key', user.key),
    };
    server = await startTlsServer(join(files.path, 'data'), [
      '--cert-file',
      files.write('cert', serverLeaf.cert),
      '--key-file',
      files.write('key', serverLeaf.key),
      '--trusted-ca-file',
      paths.ca,
      '--client-cert-auth',
    ]);
  });
  afterAll(async () => {
    await server?.stop();
    trustedCa?.remove();
    files?.remove();
  });

  it('presents a client certificate and verifies the server certificate', async () => {
    const { ca, cert, key } = paths;
    for (const scheme of ['https://', '']) {
      const put = await ctl(`put a b --cacert ${ca} --cert ${cert} --key ${key}`, scheme);
      expect(put).toEqual({ code: 0, stdout: 'OK\n', stderr: '' });
    }
    const unchecked = await ctl(`get a --insecure-skip-tls-verify --cert ${cert} --key ${key}`);
    expect(unchecked.stdout).toBe('a\nb\n');
    // `top` reads the metrics over HTTPS.
    const top = await ctl(`top --count 1 --interval 100ms --cacert ${ca} --cert ${cert} --key ${key} -w json`);
    expect(JSON.parse(top.stdout)[0]).toMatchObject({ role: 'leader', 'requests/s': expect.stringMatching(/^\d+$/) });
  });

  it('explains certificate errors and suggests the relevant flag', async () => {
    const { ca, cert, key } = paths;
    const writeCertFlags = (name: string, { cert: certPem, key: keyPem }: LeafCertificate) =>
      `--cert ${files.write(`${name}-cert`, certPem)} --key ${files.write(`${name}-key`, keyPem)}`;
    const old = trustedCa.issue('old', { start: '20200101000000Z', end: '20210101000000Z' });
    const otherCa = new TestCa('others');
    const foreign = otherCa.issue('foreign');
    otherCa.remove();
    const runForError = async (line: string, scheme?: string) => {
      const { code, stderr } = await ctl(line, scheme);
      const [error, hint] = stderr.replaceAll(/https?:\/\/127\.0\.0\.1:\d+/g, 'SERVER').split('\n');
      return { code, error, hint };
    };
    expect(await runForError(`get a --cacert ${ca}`)).toEqual({
      code: 1,
      error: 'Error: SERVER: the server requires a client certificate',
      hint: 'hint: pass --cert and --key',
    });
    expect(await runForError(`get a --cacert ${ca} ${writeCertFlags('foreign', foreign)}`)).toEqual({
      code: 1,
      error: 'Error: SERVER: the server rejected the client certificate (CN=foreign, issued by CN=others)',
      hint: "hint: pass a --cert that is signed by a CA in the server's --trusted-ca-file and is not revoked",
    });
    expect(await runForError(`get a --cacert ${ca} ${writeCertFlags('old', old)}`)).toEqual({
      code: 1,
      error: 'Error: SERVER: the server rejected the client certificate: it expired on Jan  1 00:00:00 2021 GMT',
      hint: 'hint: pass a currently valid certificate with --cert and --key',
    });
    const serverOnly = trustedCa.issue('web', { usage: 'serverAuth' });
    expect(await runForError(`get a --cacert ${ca} ${writeCertFlags('web', serverOnly)}`)).toEqual({
      code: 1,
      error:
        'Error: SERVER: the server rejected the client certificate: its extended key usage does not allow client authentication',
      hint: 'hint: pass a --cert that has the clientAuth extended key usage',
    });
    const mixed = `--cert ${cert} --key ${files.write('old-key', old.key)}`;
    expect(await runForError(`get a --cacert ${ca} ${mixed}`)).toEqual({
      code: 1,
      error: 'Error: the private key does not belong to the client certificate',
      hint: 'hint: pass the --key that matches --cert',
    });
    expect(await runForError(`get a --cacert ${ca} --cert ${key} --key ${cert}`)).toEqual({
      code: 1,
      error: 'Error: the client certificate is not a valid certificate in PEM format',
      hint: 'hint: check --cacert, --cert and --key',
    });
    expect(await runForError(`get a --cacert ${key}`)).toEqual({
      code: 1,
      error: 'Error: the CA file contains no certificate in PEM format',
      hint: 'hint: check --cacert, --cert and --key',
    });
    expect(await runForError(`get a --cert ${cert} --key ${key}`)).toEqual({
      code: 1,
      error: expect.stringMatching(/^Error: SERVER: the server certificate is not trusted: /),
      hint: 'hint: pass --cacert with the CA that signed the server certificate',
    });
    expect(await runForError('get a', 'http://')).toEqual({
      code: 1,
      error: 'Error: SERVER: the server expects TLS on this port, but the client connected without TLS',
      hint: 'hint: use an https:// endpoint; for a private CA, also pass --cacert',
    });
    expect(await runForError('--api 2 --no-sync ls /')).toEqual({
      code: 2,
      error:
        'Error:  no cluster member is reachable: SERVER: the server certificate is not trusted: self-signed certificate in certificate chain',
      hint: 'hint: pass --ca-file with the CA that signed the server certificate',
    });
    expect(await runForError(`--api 2 --no-sync --ca-file ${ca} ls /`)).toEqual({
      code: 2,
      error: 'Error:  no cluster member is reachable: SERVER: the server requires a client certificate',
      hint: 'hint: pass --cert-file and --key-file',
    });
    expect(
      await runForError(`--api 2 --no-sync --cert-file ${cert} --key-file ${files.write('old-key', old.key)} ls /`),
    ).toEqual({
      code: 2,
      error: expect.stringContaining('SERVER: the private key does not belong to the client certificate'),
      hint: 'hint: pass the --key-file that matches --cert-file',
    });
    expect((await ctl(`get a --cert ${cert}`)).code).toBe(128);
    const doctor = await ctl(`doctor --cert ${cert} --key ${key}`);
    expect({ code: doctor.code, stdout: doctor.stdout }).toEqual({
      code: 1,
      stdout: expect.stringMatching(
        /^Error: https:\/\/127\.0\.0\.1:\d+ is unreachable: .*is not trusted: .*\. Pass --cacert/,
      ),
    });
  });
});

import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import * as hostFiles from '../../../client/credentials/credential-files.ts';
import { readPasswordFile, readTlsFiles } from '../../../client/index.ts';
import { locateEngine } from '../../../lib/docker/locate.ts';
import { pem } from '../../server/member/peer/certificates.ts';

let directory: string;
let problems: string[];
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'roster-credentials-'));
  problems = [];
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const onProblem = (message: string) => void problems.push(message);
function writeCredentialFile(name: string, content: string | Buffer): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

it('keeps the previous key pair during a renewal and reports each problem once', () => {
  const paths = { cert: writeCredentialFile('cert', pem.member.cert), key: writeCredentialFile('key', pem.member.key) };
  const { reload } = readTlsFiles(paths, { onProblem });
  const current = () => ({ cert: String(reload!().cert), key: String(reload!().key) });

  writeCredentialFile('cert', pem.guest.cert);
  expect(current()).toEqual(pem.member);
  rmSync(paths.key);
  expect(current()).toEqual(pem.member);
  writeCredentialFile('key', pem.guest.key);
  expect(current()).toEqual(pem.guest);
  expect(problems).toEqual([
    'still using the previous TLS files: the private key does not belong to the client certificate',
    expect.stringMatching(/^still using the previous TLS files: cannot read the private key: ENOENT/),
  ]);
});

it("keeps the previous key pair if the caller's check rejects the new one", () => {
  const paths = { cert: writeCredentialFile('cert', pem.member.cert), key: writeCredentialFile('key', pem.member.key) };
  const check = () => {
    throw new Error('it has a common name');
  };
  const { reload } = hostFiles.readTlsFiles(paths, { check, onProblem });
  writeCredentialFile('cert', pem.guest.cert);
  writeCredentialFile('key', pem.guest.key);
  expect(String(reload!().cert)).toBe(pem.member.cert);
  expect(problems).toEqual(['still using the previous TLS files: it has a common name']);
});

it('rejects a misspelled property, and rejects a key passed as a path without echoing it', () => {
  expect(() => readTlsFiles({ cacert: writeCredentialFile('ca', pem.ca) } as never)).toThrow(
    'only properties are ca, cert and key',
  );
  expect(() => readTlsFiles({ key: pem.member.key })).toThrow(/^expected a file path for the private key$/);
});

it('reads a pipe only once', () => {
  const pipe = join(directory, 'pipe');
  execFileSync('mkfifo', [pipe]);
  spawn('cp', [writeCredentialFile('ca', pem.ca), pipe]);
  const { reload } = readTlsFiles({ ca: pipe }, { onProblem });
  expect(String(reload!().ca)).toBe(pem.ca);
  expect(problems).toEqual([]);
});

it("reloads Docker's certificates", () => {
  writeCredentialFile('ca.pem', pem.ca);
  writeCredentialFile('cert.pem', pem.member.cert);
  writeCredentialFile('key.pem', pem.member.key);
  const { tls } = locateEngine({ DOCKER_HOST: 'tcp://127.0.0.1', DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: directory });
  writeCredentialFile('ca.pem', pem.other.cert);
  expect(String(tls!.reload!().ca)).toBe(pem.other.cert);
});

it.each([
  ['no trailing newline', ' pä ss#'],
  ['LF', ' pä ss#\n'],
  ['CRLF and a byte-order mark', '\ufeff pä ss#\r\n'],
  ['a trailing blank line', ' pä ss#\n\n'],
  ['UTF-16', Buffer.from('\ufeff pä ss#\r\n', 'utf16le')],
])('reads a password file with %s', (_, content) => {
  expect(readPasswordFile(writeCredentialFile('password', content))()).toBe(' pä ss#');
});

it('throws on an invalid password file at startup but keeps the previous password on reload', () => {
  expect(() => readPasswordFile(writeCredentialFile('password', '\n'))).toThrow(/password file .*: the file is empty$/);
  expect(() => readPasswordFile(writeCredentialFile('password', 'a\nb\n'))).toThrow(
    /: the file has more than one line$/,
  );
  const password = readPasswordFile(writeCredentialFile('password', 'old'), { onProblem });
  writeCredentialFile('password', '');
  expect(password()).toBe('old');
  writeCredentialFile('password', 'new');
  expect(password()).toBe('new');
  expect(problems).toHaveLength(1);
});

import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { readTokenFile } from '../../../client/credentials/credential-files.ts';
import { generateSecret, JOIN_TOKEN_PREFIX } from '../../../client/credentials/token-secret.ts';

const directory = mkdtempSync(join(tmpdir(), 'roster-token-file-'));
const path = join(directory, 'token');
const secret = generateSecret();
afterAll(() => rmSync(directory, { recursive: true }));

it.each([
  ['without a line break', secret],
  ['with LF', `${secret}\n`],
  ['with CRLF and blanks', ` ${secret} \r\n\r\n`],
  ['with a byte order mark', `\ufeff${secret}\r\n`],
  ['in UTF-16', Buffer.from(`\ufeff${secret}\r\n`, 'utf16le')],
])('reads a token file %s', (_name, content) => {
  writeFileSync(path, content);
  expect(readTokenFile(path)()).toBe(secret);
});

it.each([
  ['is empty', '\n'],
  ['checksum does not match', secret.slice(0, -1)],
  ['checksum does not match', secret.slice(0, -1) + (secret.endsWith('a') ? 'b' : 'a')],
  ['only the token', `${secret}\n${secret}`],
  ['not an API token', `TOKEN=${secret}`],
  ['is a join token', JOIN_TOKEN_PREFIX + secret],
])('reports "%s" without quoting the file', (message, content) => {
  writeFileSync(path, content);
  expect(() => readTokenFile(path)).toThrow(message);
  expect(() => readTokenFile(path)).not.toThrow(secret.slice(10, 20));
});

it('does not quote a token that is passed as the path', () => {
  expect(() => readTokenFile(secret)).toThrow(/^expected a file path for the token file$/);
});

it('keeps the previous token while the file is unusable', () => {
  const problems: string[] = [];
  writeFileSync(path, secret);
  const read = readTokenFile(path, { onProblem: (message) => problems.push(message) });
  writeFileSync(path, '');
  expect([read(), read(), problems.length]).toEqual([secret, secret, 1]);
});

it('rejects a huge or endless file without reading all of it', () => {
  writeFileSync(path, '');
  truncateSync(path, 3 * 1024 ** 3);
  for (const file of [path, '/dev/zero']) expect(() => readTokenFile(file)).toThrow('the file is larger than 16 MiB');
});

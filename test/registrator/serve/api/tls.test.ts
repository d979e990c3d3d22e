import { EventEmitter } from 'node:events';
import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runRegistrator } from '../../../../registrator/cli/cli.ts';
import { pem } from '../../../server/member/peer/certificates.ts';
import { freePort } from '../../../support/ports.ts';
import { createRecordingLog } from '../../store.ts';
import { eventually } from '../../wait.ts';

let directory: string;
const resolvePath = (name: string): string => join(directory, name);
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-api-tls-'));
  const files = { 'own.pem': pem.member.cert, 'own-key.pem': pem.member.key, 'ca.pem': pem.ca };
  for (const [name, text] of Object.entries(files)) await writeFile(resolvePath(name), text);
  await copyFile(resolvePath('ca.pem'), resolvePath('other.pem'));
});
afterAll(() => rm(directory, { recursive: true }));

/** Resolves with the HTTP status, or with the connection error. */
function fetchStatus(port: number, options: object): Promise<number | string> {
  return new Promise((resolve) => {
    const outgoing = request({ host: '127.0.0.1', port, path: '/v1/status/leader', ...options }, (response) => {
      response.resume();
      resolve(response.statusCode!);
    });
    outgoing.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    outgoing.end();
  });
}

it.each([false, true])('serves the API over HTTPS (client certificates required: %s)', async (requiresClientCert) => {
  const port = await freePort();
  const flags = ['--no-docker', '--api', String(port), '--api-cert-file', resolvePath('own.pem')];
  flags.push('--api-key-file', resolvePath('own-key.pem'), '--endpoints', `127.0.0.1:${await freePort()}`);
  if (requiresClientCert) flags.push('--api-trusted-ca-file', resolvePath('ca.pem'));
  const signals = new EventEmitter();
  const log = createRecordingLog();
  const status = runRegistrator(flags, { env: {}, signals, log });
  await eventually('listening', () => log.lines.includes('info listening'));
  const { cert, key } = pem.guest;
  expect(await fetchStatus(port, { ca: pem.ca, cert, key })).toBe(200);
  if (requiresClientCert) expect(await fetchStatus(port, { ca: pem.ca })).toEqual(expect.any(String));
  else expect(await fetchStatus(port, { ca: pem.ca })).toBe(200);
  expect(await fetchStatus(port, {})).toEqual(expect.any(String));
  signals.emit('SIGTERM');
  expect(await status).toBe(0);
});

it.each([
  [['--api-cert-file', 'own.pem'], '--api-cert-file and --api-key-file must be set together'],
  [['--api-cert-file', 'own.pem', '--api-key-file', 'none.pem'], 'no such file'],
  [['--api-cert-file', 'other.pem', '--api-key-file', 'own-key.pem'], 'key values mismatch'],
])('rejects %j', async (flags, text) => {
  let written = '';
  const writeError = (line: string): void => {
    written += line;
  };
  const args = flags.map((flag) => (flag.startsWith('--') ? flag : resolvePath(flag)));
  const code = await runRegistrator(['--no-docker', '--api', '0', ...args], { env: {}, writeError });
  expect(code).not.toBe(0);
  expect(written).toContain(text);
});

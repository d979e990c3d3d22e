import { EventEmitter } from 'node:events';
import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runRegistrator } from '../../../../registrator/cli/cli.ts';
import { pem } from '../../../server/member/peer/certificates.ts';
import { freePort } from '../../../support/ports.ts';
import { recordingLog } from '../../store.ts';
import { eventually } from '../../wait.ts';

let folder: string;
const file = (name: string): string => join(folder, name);
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'roster-api-tls-'));
  const files = { 'own.pem': pem.member.cert, 'own-key.pem': pem.member.key, 'ca.pem': pem.ca };
  for (const [name, text] of Object.entries(files)) await writeFile(file(name), text);
  await copyFile(file('ca.pem'), file('other.pem'));
});
afterAll(() => rm(folder, { recursive: true }));

/** Resolves with the HTTP status, or with the connection error. */
function ask(port: number, options: object): Promise<number | string> {
  return new Promise((resolve) => {
    const sent = request({ host: '127.0.0.1', port, path: '/v1/status/leader', ...options }, (response) => {
      response.resume();
      resolve(response.statusCode!);
    });
    sent.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    sent.end();
  });
}

it.each([false, true])('serves the API over HTTPS (client certificates required: %s)', async (withClients) => {
  const port = await freePort();
  const flags = ['--no-docker', '--api', String(port), '--api-cert-file', file('own.pem')];
  flags.push('--api-key-file', file('own-key.pem'), '--endpoints', `127.0.0.1:${await freePort()}`);
  if (withClients) flags.push('--api-trusted-ca-file', file('ca.pem'));
  const signals = new EventEmitter();
  const log = recordingLog();
  const status = runRegistrator(flags, { env: {}, signals, log });
  await eventually('listening', () => log.lines.includes('info listening'));
  const { cert, key } = pem.guest;
  expect(await ask(port, { ca: pem.ca, cert, key })).toBe(200);
  if (withClients) expect(await ask(port, { ca: pem.ca })).toEqual(expect.any(String));
  else expect(await ask(port, { ca: pem.ca })).toBe(200);
  expect(await ask(port, {})).toEqual(expect.any(String));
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
  const args = flags.map((one) => (one.startsWith('--') ? one : file(one)));
  const code = await runRegistrator(['--no-docker', '--api', '0', ...args], { env: {}, writeError });
  expect(code).not.toBe(0);
  expect(written).toContain(text);
});

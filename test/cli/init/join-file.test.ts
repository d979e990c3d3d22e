import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { runInit } from '../../../cli/init/command.ts';
import { formatJoinToken } from '../../../client/credentials/join-token.ts';
import { generateSecret } from '../../../client/credentials/token-secret.ts';
import { createPki } from '../../server/programs/setup/directory.ts';

it.each(['agent', 'renderer', 'backup'])('moves the %s from a certificate to its own copy of a token', async (role) => {
  const { path } = await createPki();
  const [file, copy] = [path('settings'), path('settings.join')];
  const init = (line: string) => runInit([role, ...line.replaceAll('@', path('/')).split(' '), '--output', file]);
  const readConnection = () => readFileSync(file, 'utf8').match(/^ETCDCTL_.*/gm);
  const settings = { name: 'web', user: 'web', endpoints: ['https://a:2379'], caFingerprints: ['f'] };
  const token = formatJoinToken({ ...settings, secret: generateSecret() });
  writeFileSync(path('web.token'), `\uFEFF${token}\r\n`, 'utf16le');

  await init('--endpoints a --tls @root');
  await expect(init('--join-file @web.token --tls @root')).rejects.toThrow('cannot be combined');
  await expect(init('--join-file @root/ca.pem --force')).rejects.toThrow('does not start with');
  await expect(init(`--join-file ${token} --force`)).rejects.toThrow(/^expected a file path for the join file$/);
  await expect(init('--join-file @web.token')).rejects.toThrow(/--force.*ETCDCTL_KEY/s);
  expect(existsSync(copy)).toBe(false);

  await init('--join-file @web.token --force');
  expect(readConnection()).toEqual([`ETCDCTL_JOIN_FILE=${copy}`]);
  expect([readFileSync(copy, 'utf8'), statSync(copy).mode & 0o77]).toEqual([`${token}\n`, 0]);
  await init('--endpoints b');
  expect(readConnection()).toEqual([`ETCDCTL_JOIN_FILE=${copy}`, 'ETCDCTL_ENDPOINTS=https://b:2379']);
});

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startCluster } from '../../../support/roster.ts';
import { hasOpenssl, TestCa } from '../../transport/tls/certificate-authority.ts';
import { pem } from './certificates.ts';

/** Peer TLS between real members, configured with flags. */
let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-peer-tls-'));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

async function writeTempFile(name: string, text: string): Promise<string> {
  const path = join(directory, name);
  await writeFile(path, text);
  return path;
}

async function createTlsFlags(identity: 'member' | 'guest'): Promise<string[]> {
  const { cert, key } = pem[identity];
  return [
    '--peer-cert-file',
    await writeTempFile(`${identity}.pem`, cert),
    '--peer-key-file',
    await writeTempFile(`${identity}.key`, key),
    '--peer-trusted-ca-file',
    await writeTempFile('ca.pem', pem.ca),
    '--peer-client-cert-auth',
    '--peer-cert-allowed-cn',
    'member',
  ];
}

it('three members form a cluster over TLS and reject a peer whose certificate name is not allowed', async () => {
  const cluster = await startCluster(3, await createTlsFlags('member'), 'https');
  try {
    const [first, second, third] = cluster.members;
    const put = { method: 'POST', body: JSON.stringify({ key: Buffer.from('k').toString('base64') }) };
    expect((await fetch(`http://${second!.endpoint}/v3/kv/put`, put)).status).toBe(200);
    await third!.kill();
    third!.launch(await createTlsFlags('guest'));
    await expect.poll(() => first!.log, { timeout: 20_000 }).toContain('rejected connection on peer endpoint');
    await expect.poll(() => third!.log, { timeout: 20_000 }).toContain('cannot reach peer');
    // The others do not connect to it either, because server certificate names are also checked.
    await expect
      .poll(() => first!.log, { timeout: 20_000 })
      .toContain('the certificate does not match any allowed common name or hostname');
    expect((await fetch(`http://${second!.endpoint}/v3/kv/put`, put)).status).toBe(200);
    expect(third!.log).not.toContain('following leader');
  } finally {
    await cluster.stop();
  }
});

it.skipIf(!hasOpenssl)('members rotate certificates and CAs under load without failing a request', async () => {
  const [oldCa, newCa] = [new TestCa('ours'), new TestCa('theirs')];
  const write = async (cert: string, key: string, ca: string) => {
    await writeTempFile('rotating.key', key);
    await writeTempFile('rotating.pem', cert);
    await writeTempFile('rotating-ca.pem', ca);
  };
  const first = oldCa.issue('member');
  await write(first.cert, first.key, oldCa.cert);
  const cluster = await startCluster(
    3,
    [
      '--peer-cert-file',
      join(directory, 'rotating.pem'),
      '--peer-key-file',
      join(directory, 'rotating.key'),
      '--peer-trusted-ca-file',
      join(directory, 'rotating-ca.pem'),
      '--peer-client-cert-auth',
    ],
    'https',
  );
  const [member1, member2, member3] = cluster.members;
  let [done, puts] = [false, 0];
  const failures: unknown[] = [];
  const put = { method: 'POST', body: JSON.stringify({ key: Buffer.from('k').toString('base64') }) };
  const load = [member1!, member2!].map(async ({ endpoint }) => {
    while (!done) {
      const status = await fetch(`http://${endpoint}/v3/kv/put`, put).then((response) => response.status, String);
      if (status === 200) puts++;
      else failures.push(status);
    }
  });
  const countReloads = () => cluster.members.map(({ log }) => log.split('TLS files reloaded').length);
  const rotate = async (cert: string, key: string, ca: string) => {
    const [before, putsBefore] = [countReloads(), puts];
    await write(cert, key, ca);
    await expect.poll(() => countReloads().every((count, i) => count > before[i]!), { timeout: 30_000 }).toBe(true);
    await expect.poll(() => puts > putsBefore + 20, { timeout: 30_000 }).toBe(true);
  };
  try {
    const second = newCa.issue('member');
    await rotate(first.cert, first.key, oldCa.cert + newCa.cert);
    await rotate(second.cert, second.key, oldCa.cert + newCa.cert);
    await rotate(second.cert, second.key, newCa.cert);
    // New connections in both directions must work with only the new CA.
    await member3!.terminate();
    await member3!.start();
    await expect.poll(() => member3!.log, { timeout: 30_000 }).toContain('connected to peer');
  } finally {
    done = true;
    await Promise.all(load);
    await cluster.stop();
    oldCa.remove();
    newCa.remove();
  }
  expect(failures).toEqual([]);
});

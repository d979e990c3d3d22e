/** Starts etcd with TLS and authentication. */
import { spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from '../../client/index.ts';
import { rosterctl } from '../ctl/run-ctl.ts';
import { writeCertificateFiles } from '../server/api/security/certificate-files.ts';
import { pem } from '../server/member/peer/certificates.ts';
import { freePort } from '../support/ports.ts';
import { eventually } from './wait.ts';

export interface SecuredEtcd {
  /** Returns an authenticated client. The caller must close it. */
  connect(): Client;
  stop(): Promise<void>;
}

export async function startSecuredEtcd(binary: string): Promise<SecuredEtcd> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-secured-etcd-'));
  const certificates = await writeCertificateFiles();
  const url = `https://127.0.0.1:${await freePort()}`;
  const peer = `http://127.0.0.1:${await freePort()}`;
  const flags = ['--data-dir', directory, '--listen-client-urls', url, '--advertise-client-urls', url].concat(
    ['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', `default=${peer}`],
    certificates.flags,
  );
  const child = spawn(binary, flags, { stdio: 'ignore' });
  const exited = new Promise<void>((resolve) => {
    child.once('exit', () => resolve());
    child.once('error', () => resolve());
  });
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
    await certificates.remove();
    await rm(directory, { recursive: true, force: true });
  };
  // The guest certificate maps to no user, so the password determines the identity.
  const tls = { ca: Buffer.from(pem.ca), cert: Buffer.from(pem.guest.cert), key: Buffer.from(pem.guest.key) };
  const client = new Client({ endpoints: [url], tls });
  try {
    await eventually('an answer of etcd', () =>
      client.status(url, { timeoutMs: 1_000 }).then(
        () => true,
        () => false,
      ),
    );
    const file = (name: string): string => certificates.flags[certificates.flags.indexOf(name) + 1]!;
    const connectionFlags = ['--endpoints', url, '--cacert', file('--trusted-ca-file')];
    connectionFlags.push('--cert', file('--cert-file'), '--key', file('--key-file'));
    for (const command of ['user add root:pw', 'user grant-role root root', 'user add agent:pw', 'role add agent']) {
      await runCtl([...connectionFlags, ...command.split(' ')]);
    }
    await runCtl([...connectionFlags, 'role', 'grant-permission', 'agent', 'readwrite', '/test-', '--prefix']);
    await runCtl([...connectionFlags, 'user', 'grant-role', 'agent', 'agent']);
    await runCtl([...connectionFlags, 'auth', 'enable']);
  } catch (error) {
    await stop();
    throw error;
  } finally {
    client.close();
  }
  return { stop, connect: () => new Client({ endpoints: [url], tls, user: 'agent', password: 'pw' }) };
}

async function runCtl(args: readonly string[]): Promise<void> {
  const { code, stderr } = await rosterctl(args);
  if (code !== 0) throw new Error(`rosterctl ${args.join(' ')}: ${stderr}`);
}

import { EventEmitter } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { writeCertificateFiles } from '../../server/api/security/certificate-files.ts';
import { pem } from '../../server/member/peer/certificates.ts';
import { startTlsServer } from '../../server/transport/tls/server.ts';
import { createRecordingLog, type RunningStore, startStore } from '../store.ts';
import { eventually } from '../wait.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'roster-secured-'));
  await writeFile(join(directory, 'db.toml'), '[[service]]\nname = "db"\nport = 5432\nip = "10.0.0.9"\n');
});
afterEach(() => rm(directory, { recursive: true, force: true }));

/** Runs an agent with these flags and records its log. */
function run(flags: readonly string[], env: Record<string, string> = {}) {
  const signals = new EventEmitter();
  const log = createRecordingLog();
  let ready = false;
  const onReady = (): void => {
    ready = true;
  };
  const args = ['--no-docker', '--files', directory, ...flags];
  const status = runRegistrator(args, { env, signals, log, onReady });
  const stop = async (): Promise<void> => {
    signals.emit('SIGTERM');
    expect(await status).toBe(0);
  };
  return { log, stop, registered: () => eventually('registered', () => ready) };
}

describe('a store with authentication', () => {
  let store: RunningStore;
  beforeEach(async () => {
    store = await startStore();
    for (const command of ['user add root:pw', 'user grant-role root root', 'user add guest:pw', 'auth enable']) {
      const { code, stderr } = await rosterctl(['--endpoints', store.endpoint, ...command.split(' ')]);
      expect({ code, stderr }).toMatchObject({ code: 0 });
    }
  });
  afterEach(() => store.stop());

  it.each([
    [['--user', 'root:pw'], {}],
    [['--user', 'root', '--password', 'pw'], {}],
    [[], { ETCDCTL_USER: 'root:pw' }],
  ])('authenticates the agent with flags %j and environment %j', async (flags, env) => {
    const agent = run(['--endpoints', store.endpoint, ...flags], env as Record<string, string>);
    await agent.registered();
    await agent.stop();
  });

  it.each([
    [[], 'the cluster requires authentication; set --user NAME:PASSWORD, or --cert and --key'],
    [['--user', 'root:wrong'], 'authentication failed; check --user and --password'],
    [
      ['--user', 'guest:pw'],
      'permission denied: the user needs readwrite permission on /services/ and /catalog/; use a user or token with the agent preset',
    ],
  ])('rejects an agent with flags %j, and the agent logs the reason', async (flags, reason) => {
    const agent = run(['--endpoints', store.endpoint, ...flags]);
    await eventually('the reason', () => agent.log.reasons.includes(reason));
    await agent.stop();
  });
});

describe('a store with TLS', () => {
  it('accepts the agent with its client certificate', async () => {
    const certificates = await writeCertificateFiles();
    const server = await startTlsServer(join(directory, 'data'), certificates.flags);
    try {
      const files = { cacert: pem.ca, cert: pem.member.cert, key: pem.member.key };
      const flags: string[] = [];
      for (const [name, text] of Object.entries(files)) {
        const path = join(directory, `${name}.pem`);
        await writeFile(path, text);
        flags.push(`--${name}`, path);
      }
      const agent = run(['--endpoints', `https://127.0.0.1:${server.port}`, ...flags]);
      await agent.registered();
      await agent.stop();
    } finally {
      await server.stop();
      await certificates.remove();
    }
  });
});

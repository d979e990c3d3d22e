import { EventEmitter } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { credentials } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { runRegistrator } from '../../../../registrator/cli/cli.ts';
import { pem } from '../../../server/member/peer/certificates.ts';
import { freePort } from '../../../support/ports.ts';
import { type RunningRoster, startRoster } from '../../../support/roster.ts';
import { createRecordingLog } from '../../store.ts';
import { eventually } from '../../wait.ts';
import { jsonPair } from '../dns/fake-catalog.ts';
import { AdsClient, ENDPOINTS_TYPE_URL, formatEndpointsByService } from './ads.ts';
import { type Greeter, startGreeter, startGreeterClient } from './greeters.ts';

describe('an agent with --xds-listen', () => {
  let store: RunningRoster;
  let client: Client;
  let port: number;
  let stopAgent = async (): Promise<void> => {};

  beforeEach(async () => {
    store = await startRoster();
    client = new Client({ endpoints: [store.endpoint] });
    port = await freePort();
  });
  afterEach(async () => {
    await stopAgent();
    client.close();
    await store.stop();
  });

  async function startAgent(...flags: string[]): Promise<void> {
    const signals = new EventEmitter();
    const log = createRecordingLog();
    const args = ['--no-docker', '--endpoints', store.endpoint, '--layout', 'json', '--xds-listen', String(port)];
    const status = runRegistrator([...args, ...flags], { env: {}, signals, log });
    await eventually('listening', () => log.lines.includes('info listening'));
    stopAgent = async () => {
      signals.emit('SIGTERM');
      expect(await status).toBe(0);
      stopAgent = async () => {};
    };
  }

  it('keeps its clients working while the store and the agent are down', async () => {
    const greeters: Greeter[] = [];
    const add = async (name: string): Promise<void> => {
      const greeter = await startGreeter(name);
      greeters.push(greeter);
      await client.put(...jsonPair('greeter', name, { ip: '127.0.0.1', port: greeter.port }));
    };
    await add('a');
    await add('b');
    await startAgent();
    const caller = startGreeterClient('greeter', { server: `127.0.0.1:${port}` });
    const waitForCallsToBoth = () =>
      eventually('a call to each', async () => Object.keys(await caller.countByInstance(20)).length === 2);
    try {
      await waitForCallsToBoth();
      await store.kill();
      await waitForCallsToBoth();
      await stopAgent();
      await waitForCallsToBoth();
      // The restarted agent has no services to offer until the store is back.
      await startAgent();
      await waitForCallsToBoth();
      await store.start();
      await add('c');
      await eventually('a call to the new one', async () => (await caller.greet()) === 'c');
    } finally {
      caller.close();
      for (const greeter of greeters) greeter.close();
    }
  });

  it('serves over TLS only to clients with a certificate', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'roster-xds-tls-'));
    const file = (name: string): string => join(directory, name);
    try {
      await writeFile(file('own.pem'), pem.member.cert);
      await writeFile(file('own-key.pem'), pem.member.key);
      await writeFile(file('ca.pem'), pem.ca);
      const files = ['--xds-cert-file', file('own.pem'), '--xds-key-file', file('own-key.pem')];
      await startAgent(...files, '--xds-trusted-ca-file', file('ca.pem'));
      const ca = Buffer.from(pem.ca);
      const trustedClient = new AdsClient(
        port,
        credentials.createSsl(ca, Buffer.from(pem.guest.key), Buffer.from(pem.guest.cert)),
      );
      trustedClient.send({ type_url: ENDPOINTS_TYPE_URL, resource_names: ['web'] });
      expect(formatEndpointsByService(await trustedClient.waitForResponse(1))).toEqual({ web: [] });
      trustedClient.close();
      for (const security of [credentials.createSsl(ca), credentials.createInsecure()]) {
        const untrustedClient = new AdsClient(port, security);
        untrustedClient.send({ type_url: ENDPOINTS_TYPE_URL, resource_names: ['web'] });
        await eventually('a refusal', () => untrustedClient.finalStatus);
        expect(untrustedClient.responses).toEqual([]);
        untrustedClient.close();
      }
    } finally {
      await rm(directory, { recursive: true });
    }
  });
});

it.each([
  [['--endpoints', 'redis://127.0.0.1:1'], '--xds-listen requires an etcd v3 store, not Redis'],
  [['--layout', 'grpc'], '--xds-listen requires the json or address layout'],
  [['--xds-cert-file', 'none.pem'], '--xds-cert-file and --xds-key-file must be set together'],
])('rejects --xds-listen with %j', async (flags, text) => {
  let written = '';
  const writeError = (line: string): void => {
    written += line;
  };
  const args = ['--no-docker', '--xds-listen', '0', '--endpoints', '127.0.0.1:1', ...flags];
  expect(await runRegistrator(args, { env: {}, writeError, log: createRecordingLog() })).toBe(2);
  expect(written).toContain(text);
});

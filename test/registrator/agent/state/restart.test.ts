import { EventEmitter } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { runRegistrator } from '../../../../registrator/cli/cli.ts';
import { freePort } from '../../../support/ports.ts';
import { createRecordingLog, type RunningStore, readContents, startStore } from '../../store.ts';
import { eventually } from '../../wait.ts';

describe('an agent with a state directory', () => {
  let store: RunningStore;
  let client: Client;
  let directory: string;
  let port: number;
  let stopAgent: ((signal: NodeJS.Signals) => Promise<number>) | undefined;

  beforeAll(async () => {
    store = await startStore();
    client = new Client({ endpoints: [store.endpoint] });
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-restart-'));
    await mkdir(join(directory, 'services'));
    port = await freePort();
  });
  afterEach(async () => {
    await stopAgent?.('SIGTERM');
    await rm(directory, { recursive: true, force: true });
  });

  async function start(...flags: string[]): Promise<void> {
    const signals = new EventEmitter();
    const args = ['--no-docker', '--endpoints', store.endpoint, '--hostname', 'h1', '--ip', '10.0.0.7', '--ttl', '120'];
    args.push('--api', `${port}`, '--files', join(directory, 'services'), '--state-dir', join(directory, 'state'));
    await new Promise<void>((onReady) => {
      const exited = runRegistrator([...args, ...flags], { env: {}, signals, log: createRecordingLog(), onReady });
      stopAgent = (signal) => {
        signals.emit(signal);
        return exited;
      };
    });
  }
  async function callApi(method: string, path: string, body?: object): Promise<string> {
    const request = {
      method,
      headers: { connection: 'close' },
      body: body === undefined ? null : JSON.stringify(body),
    };
    const response = await fetch(`http://127.0.0.1:${port}${path}`, request);
    expect(response.status).toBe(200);
    return response.text();
  }
  const defineService = (service: object) =>
    writeFile(join(directory, 'services/a.json'), JSON.stringify({ service: [service] }));
  const listRegisteredKeys = async (): Promise<string[]> =>
    Object.keys((await readContents(client, '/services/')).pairs);

  it('restarts seamlessly on SIGUSR2 and SIGTERM, and keeps only maintenance state after it has deregistered', async () => {
    await defineService({ name: 'file', id: 'a', port: 1, check: { ttl: '10m', rise: 3, interval: '100ms' } });
    await start();
    await callApi('POST', '/services', { name: 'api', id: 'a', port: 2, keep: true, check: { ttl: '10m' } });
    await callApi('PUT', '/v1/agent/service/register', {
      Name: 'consul',
      Port: 3,
      Check: { CheckID: 'c', TTL: '10m' },
    });
    await callApi('PUT', '/v1/agent/service/register', { Name: 'parked', Port: 4 });
    await callApi('PUT', '/v1/agent/check/register', { Name: 'disk', TTL: '10m', Status: 'passing' });
    await callApi('PUT', '/v1/agent/service/maintenance/parked?enable=true&reason=disk-swap');
    for (const path of ['/services/file/a/pass', '/services/api/a/pass', '/v1/agent/check/warn/c?note=slow']) {
      await callApi('PUT', path);
    }
    await eventually('all are up', async () => (await listRegisteredKeys()).length === 3);
    const checks = await callApi('GET', '/v1/agent/checks');
    const readRecords = async () => (await client.getPrefix('/catalog/')).kvs;
    const records = await readRecords();
    const keys = await listRegisteredKeys();

    for (const signal of ['SIGTERM', 'SIGUSR2'] as const) {
      expect(await stopAgent!(signal)).toBe(0);
      await start('--on-stop=release');
      expect(await listRegisteredKeys()).toEqual(keys);
      expect(JSON.parse(await callApi('GET', '/v1/agent/checks'))).toEqual(JSON.parse(checks));
      expect(await readRecords()).toEqual(records);
    }

    await stopAgent!('SIGTERM');
    await start();
    expect(await listRegisteredKeys()).toEqual([]);
    expect(await callApi('GET', '/v1/agent/checks')).toContain('disk-swap');
  });

  it('kills a running check command when it stops', async () => {
    const pidFile = join(directory, 'pid');
    const command = ['sh', '-c', '[ -e "$0" ] || exec touch "$0"; echo $$ > "$0"; exec sleep 100', pidFile];
    await defineService({ name: 'file', port: 1, check: { command, timeout: '100s' } });
    await start();
    const pid = await eventually('the command runs', async () => Number(await readFile(pidFile, 'utf8')) || undefined);
    await stopAgent!('SIGTERM');
    await eventually('the command is gone', () => {
      try {
        return !process.kill(pid, 0);
      } catch {
        return true;
      }
    });
  });
});

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../client/etcd/client.ts';
import { sleep } from '../../lib/async/wait.ts';
import { Ledger } from '../support/ledger.ts';
import { type Namespace, NamespacedProcess, requireNamespaces } from '../support/namespaces.ts';
import { freePort } from '../support/ports.ts';
import { rosterMain } from '../support/roster.ts';
import { readEnvInteger, scaleRuns } from '../support/tier.ts';

/**
 * Simulates a rolling deployment on a shared volume: the new container starts while the old one is still serving.
 * `ROSTER_TAKEOVERS` sets the number of rounds.
 */
const TAKEOVERS = readEnvInteger('ROSTER_TAKEOVERS', scaleRuns(2));
const WRITERS = 16;
const WAITING_PATTERN = /in use by .*; waiting for it to exit/;
const SERVING_MESSAGE = 'serving clients';

let directory: string;
let endpoint: string;
let startedProcesses: NamespacedProcess[];
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'roster-takeover-'));
  endpoint = `127.0.0.1:${await freePort()}`;
  startedProcesses = [];
});
afterEach(async () => {
  await Promise.all(startedProcesses.map((server) => server.end('SIGKILL')));
  rmSync(directory, { recursive: true, force: true });
});

function start(...namespaces: Namespace[]): NamespacedProcess {
  const url = `http://${endpoint}`;
  const server = new NamespacedProcess(namespaces, [
    process.execPath,
    rosterMain,
    'serve',
    '--data-dir',
    join(directory, 'data'),
    '--wal-dir',
    join(directory, 'wal'),
    '--listen-client-urls',
    url,
    '--advertise-client-urls',
    url,
    '--listen-peer-urls',
    'http://127.0.0.1:0',
  ]);
  startedProcesses.push(server);
  return server;
}

async function write(client: Client, key: string, ledger: Ledger, stop: AbortSignal): Promise<void> {
  for (let n = 0; !stop.aborted; n++) {
    const value = `${key}#${n}`;
    ledger.recordAttempt(key, value);
    try {
      const { header } = await client.put(key, value, { timeoutMs: 2000 });
      ledger.acknowledge(key, value, header!.revision);
    } catch {
      await sleep(10);
    }
  }
}

describe('two containers sharing a data directory', () => {
  it('never own it at the same time, and lose no acknowledged writes', async (context) => {
    requireNamespaces(context, 'pid', 'mount');
    const ledger = new Ledger();
    const stop = new AbortController();
    let owner = start('pid', 'mount');
    await expect.poll(() => owner.output).toContain(SERVING_MESSAGE);
    const clients = Array.from({ length: WRITERS }, () => new Client({ endpoints: [endpoint], dialTimeoutMs: 200 }));
    const writing = clients.map((client, i) => write(client, `/takeover/${i}`, ledger, stop.signal));
    let slowestMs = 0;
    try {
      for (let round = 0; round < TAKEOVERS; round++) {
        const next = start('pid', 'mount');
        await expect.poll(() => next.output).toMatch(WAITING_PATTERN);
        const before = ledger.acknowledged.length;
        await expect.poll(() => ledger.acknowledged.length).toBeGreaterThan(before + 100);
        expect(next.output).not.toContain(SERVING_MESSAGE);
        const startMs = performance.now();
        await owner.end(round % 2 === 0 ? 'SIGTERM' : 'SIGKILL');
        await expect.poll(() => next.output, { interval: 10 }).toContain(SERVING_MESSAGE);
        slowestMs = Math.max(slowestMs, performance.now() - startMs);
        owner = next;
      }
      stop.abort();
      await Promise.all(writing);
      const reader = new Client({ endpoints: [endpoint] });
      clients.push(reader);
      const { kvs, revision } = await reader.getPrefix('/takeover/');
      expect(ledger.findProblems(kvs, revision)).toEqual([]);
      console.log(
        `${TAKEOVERS} takeovers: ${ledger.acknowledged.length} acknowledged puts, all there; the slowest took ${Math.round(slowestMs)} ms`,
      );
    } finally {
      stop.abort();
      await Promise.allSettled(writing);
      for (const client of clients) client.close();
    }
  });

  it('detect each other without a shared network, and the waiting container exits on SIGTERM', async (context) => {
    requireNamespaces(context, 'pid', 'mount', 'net');
    const owner = start('pid', 'mount', 'net');
    await expect.poll(() => owner.output).toContain(SERVING_MESSAGE);
    const next = start('pid', 'mount', 'net');
    await expect.poll(() => next.output).toMatch(WAITING_PATTERN);
    expect(await next.end('SIGTERM')).toBe(0);
    expect(next.output).not.toContain(SERVING_MESSAGE);
    expect(await owner.end('SIGTERM')).toBe(0);
  });
});

import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { readProcess } from '../../../../lib/process/process-table.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { startFaultProxy } from '../../../support/fault-proxy.ts';
import { rosterctl } from '../../run-ctl.ts';

let store: EmbeddedStore;
let client: Client;
beforeAll(async () => {
  store = await startEmbedded();
  client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

/** Prints the PIDs of a shell, its child and an orphan, none of which exits on SIGTERM. */
const STUBBORN = `
trap 'echo terminated' TERM
orphan=$( (trap '' TERM; exec sleep 300) >/dev/null 2>&1 & echo $!)
(trap '' TERM; exec env -i sleep 300) &
echo "pids $$ $! $orphan"
wait; wait`;

const isAlive = (pid: number): boolean => readProcess(pid)?.isZombie === false;

/** Resolves once the command has printed its first output. */
async function start(endpoint: string, args: string[]) {
  const interrupt = new AbortController();
  const printed = Promise.withResolvers<string>();
  const env = { ETCDCTL_ENDPOINTS: endpoint, PATH: process.env.PATH! };
  const result = rosterctl(args, { env, signal: interrupt.signal, onStdout: printed.resolve });
  onTestFinished(async () => {
    interrupt.abort();
    await result;
  });
  const pids = (/pids (.*)/.exec(await printed.promise)?.[1]?.split(' ') ?? []).map(Number);
  return { result, pids, interrupt };
}

/** Waits for the lock, and returns the processes that were still running when it was acquired. */
async function listSurvivors(name: string, pids: number[]): Promise<number[]> {
  expect(pids.filter(isAlive)).toHaveLength(3);
  const next = await start(store.endpoint, ['lock', name]);
  next.interrupt.abort();
  return pids.filter(isAlive);
}

it('stops the whole process tree before the next holder starts when the store is unreachable', async () => {
  const proxy = await startFaultProxy(store.endpoint);
  onTestFinished(() => proxy.close());
  const { result, pids } = await start(proxy.endpoint, ['lock', 'cut', '--ttl', '6', '--', 'sh', '-c', STUBBORN]);
  proxy.refuses = true;
  proxy.cut();
  expect(await listSurvivors('cut', pids)).toEqual([]);
  const { code, stdout, stderr } = await result;
  expect(code).toBe(1);
  expect(stdout).toContain('terminated');
  expect(stderr).toContain('Error: lost the lock and stopped the command:\n  the lease was not renewed');
});

it('keeps the lock after an interrupt until the command is gone', async () => {
  const { result, pids, interrupt } = await start(store.endpoint, ['lock', 'stop', '--', 'sh', '-c', STUBBORN]);
  const survivors = listSurvivors('stop', pids);
  interrupt.abort();
  expect(await survivors).toEqual([]);
  expect((await result).stdout).toContain('terminated');
});

it("fails when the lock's key is deleted, even if the command then exits with 0", async () => {
  const script = 'trap "exit 0" TERM; sleep 300 & echo "pids $$ $!"; wait';
  const { result, pids } = await start(store.endpoint, ['lock', 'deleted', '--ttl', '600', '--', 'sh', '-c', script]);
  await client.delete('deleted/', { prefix: true });
  expect(await result).toMatchObject({ code: 1, stderr: expect.stringContaining('its key was deleted') });
  expect(pids.filter(isAlive)).toEqual([]);
});

it.each([[['lock', 'held']], [['elect', 'held', 'me']]])('ends %j when its key is deleted', async (args) => {
  const { result } = await start(store.endpoint, args);
  await client.delete('held/', { prefix: true });
  expect(await result).toMatchObject({ code: 1, stderr: expect.stringContaining('session expired') });
});

it.each([0, 0.6, Number.NaN])('rejects a lease margin of %d', async (marginRatio) => {
  await expect(client.keepLease(10, { marginRatio })).rejects.toThrow('marginRatio must be from 0.01 to 0.5');
});

import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { connect, type RosterClient, WorkQueue } from '../../../client/index.ts';
import { type EmbeddedStore, startEmbedded } from '../../support/embedded.ts';
import { byTier, readEnvInteger, scaleRuns } from '../../support/tier.ts';

/**
 * Tests locks and queues while the processes using them are paused and killed. Scale the tests up with
 * `ROSTER_CHAOS_CONTENDERS`, `ROSTER_CHAOS_WRITES`, `ROSTER_CHAOS_WORKERS`, `ROSTER_CHAOS_ITEMS` and
 * `ROSTER_CHAOS_FAULTS`.
 */
const readChaosSetting = (name: string, fallback: number) => readEnvInteger(`ROSTER_CHAOS_${name}`, fallback);
const CONTENDER_COUNT = readChaosSetting('CONTENDERS', 6);
const WRITE_COUNT = readChaosSetting('WRITES', scaleRuns(60));
const WORKER_COUNT = readChaosSetting('WORKERS', 3);
const ITEM_COUNT = readChaosSetting('ITEMS', scaleRuns(60));
const FAULT_COUNT = readChaosSetting('FAULTS', scaleRuns(4));
const CONTENDERS_PER_PROCESS = 2;
const TIMEOUT_MS = byTier({ ci: 120_000, soak: 1_800_000 });

const workerPath = fileURLToPath(new URL('./chaos-worker.mjs', import.meta.url));
const clientModule = new URL('../../../dist/client/index.js', import.meta.url).href;

interface Message {
  question: number;
  read?: true;
  write?: number;
  token?: number;
  took?: string;
  done?: string;
}

let store: EmbeddedStore;
let client: RosterClient;
const processes = new Set<ChildProcess>();
beforeAll(async () => {
  store = await startEmbedded();
  client = connect({ endpoints: [store.endpoint], timeoutMs: 60_000 });
});
afterEach(() => {
  for (const child of processes) child.kill('SIGKILL');
  processes.clear();
});
afterAll(async () => {
  client?.close();
  await store?.stop();
});

/** Starts a worker process and replies to each of its messages with the result of `respond`. */
function startWorker(role: string, count: number, respond: (message: Message, child: ChildProcess) => object): void {
  const child = fork(workerPath, [clientModule, store.endpoint, role, String(count)]);
  processes.add(child);
  child.on('message', (message: Message) => {
    const reply = { question: message.question, ...respond(message, child) };
    // The worker may have been killed in the meantime.
    if (child.connected) child.send(reply, () => {});
  });
}

function replaceWorker(child: ChildProcess, restart: () => void): void {
  child.kill('SIGKILL');
  processes.delete(child);
  restart();
}

describe('under pauses and kills', () => {
  it('a lock with fencing tokens prevents two holders from updating a register concurrently', async () => {
    const register = { value: 0, token: 0 };
    const written: number[] = [];
    let refused = 0;
    /** Called after a holder reads the register and before it writes. */
    let onRead: ((holder: ChildProcess) => void) | undefined;
    const respond = ({ read, write, token = 0 }: Message, child: ChildProcess) => {
      if (token < register.token) {
        refused++;
        return {};
      }
      register.token = token;
      if (read) {
        onRead?.(child);
        return { value: register.value };
      }
      register.value = write!;
      written.push(write!);
      return {};
    };
    const spawnWorker = () => startWorker('lock', CONTENDERS_PER_PROCESS, respond);
    for (let i = 0; i < CONTENDER_COUNT; i += CONTENDERS_PER_PROCESS) spawnWorker();
    for (let fault = 1; fault <= FAULT_COUNT; fault++) {
      const due = Math.floor((WRITE_COUNT * fault) / (FAULT_COUNT + 1));
      await expect.poll(() => written.length, { timeout: TIMEOUT_MS, interval: 5 }).toBeGreaterThanOrEqual(due);
      const shouldPause = fault % 2 === 1;
      const victim = await new Promise<ChildProcess>((resolve) => {
        onRead = (holder) => {
          onRead = undefined;
          if (shouldPause) holder.kill('SIGSTOP');
          else replaceWorker(holder, spawnWorker);
          resolve(holder);
        };
      });
      if (!shouldPause) continue;
      const before = { ...register, refused };
      // Wait until another contender has held the lock. The paused holder then attempts its stale write.
      await expect.poll(() => register.token, { timeout: TIMEOUT_MS }).toBeGreaterThan(before.token);
      victim.kill('SIGCONT');
      await expect.poll(() => refused, { timeout: TIMEOUT_MS }).toBeGreaterThan(before.refused);
    }
    await expect.poll(() => written.length, { timeout: TIMEOUT_MS }).toBeGreaterThanOrEqual(WRITE_COUNT);
    // Two concurrent holders would have written the same number.
    const duplicates = written.filter((value, i) => value !== i + 1).length;
    console.log(
      `${CONTENDER_COUNT} contenders, ${written.length} writes, ${FAULT_COUNT} faults, ${refused} stale requests refused`,
    );
    expect({ doubleHoldersAccepted: duplicates }).toEqual({ doubleHoldersAccepted: 0 });
  });

  it('a work queue never loses an item or completes one twice', async () => {
    const queue = new WorkQueue(client, 'chaos/queue');
    const items = Array.from({ length: ITEM_COUNT }, (_, i) => `item ${i}`);
    for (let i = 0; i < ITEM_COUNT; i += 50) await Promise.all(items.slice(i, i + 50).map((item) => queue.put(item)));
    const taken = new Set<string>();
    const done: string[] = [];
    let latest: ChildProcess | undefined;
    const respond = (message: Message, child: ChildProcess) => {
      latest = child;
      if (message.took !== undefined) taken.add(message.took);
      if (message.done !== undefined) done.push(message.done);
      return {};
    };
    const spawnWorker = () => startWorker('queue', 1, respond);
    for (let i = 0; i < WORKER_COUNT; i++) spawnWorker();
    for (let fault = 1; fault <= FAULT_COUNT; fault++) {
      const due = Math.floor((ITEM_COUNT * fault) / (FAULT_COUNT + 1));
      await expect.poll(() => taken.size, { timeout: TIMEOUT_MS, interval: 5 }).toBeGreaterThanOrEqual(due);
      replaceWorker(latest!, spawnWorker);
    }
    await expect.poll(() => queue.size(), { timeout: TIMEOUT_MS }).toBe(0);
    // The last acknowledgments are still in flight.
    for (const child of processes) child.kill('SIGTERM');
    console.log(
      `${ITEM_COUNT} items, ${WORKER_COUNT} workers, ${FAULT_COUNT} kills, ${ITEM_COUNT - done.length} acknowledged by a killed worker`,
    );
    expect({ lost: items.filter((item) => !taken.has(item)), doneTwice: done.length - new Set(done).size }).toEqual({
      lost: [],
      doneTwice: 0,
    });
  });
});

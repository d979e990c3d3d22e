/** Confirms an HAProxy reload through its runtime socket, which the new worker takes over if it has loaded its files. */
import { connect } from 'node:net';
import { sleep } from '../../../lib/host/wait.ts';
import { hasSignal, readStatus } from '../../../lib/process/process-table.ts';
import { tailFile } from '../log-tail.ts';
import { type ChildGroup, CONFIRMED, LoggedErrors, type Observation, POLL_MS } from '../observation.ts';

const ANSWER_TIMEOUT_MS = 2_000;
/** Limit on the response to `show info`. */
const ANSWER_CHARS_MAX = 65_536;

interface Worker {
  readonly pid: number;
  /** Rounded down to seconds before HAProxy 2.5. */
  readonly uptimeMs: number;
}

export async function observeHaproxy(
  socketPath: string,
  child: ChildGroup | undefined,
  timeoutMs: number,
): Promise<Observation> {
  const master = findMaster(await askWorker(socketPath));
  if (master !== undefined) await waitUntilReady(master, timeoutMs);
  const beganMs = performance.now();
  const previous = await askWorker(socketPath);
  // The master reports a failed reload on its standard error.
  const log = master === undefined ? undefined : await tailFile(`/proc/${master}/fd/2`);
  return async () => {
    const errors = new LoggedErrors();
    let worker: Worker | undefined;
    for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; await sleep(POLL_MS)) {
      if (child !== undefined && child.pid === undefined) return errors.failure('HAProxy exited; see its output');
      worker = await askWorker(socketPath);
      if (worker !== undefined && isNew(worker, previous, performance.now() - beganMs)) return CONFIRMED;
      for (const line of (await log?.()) ?? []) {
        if (!line.includes(` (${master}) : `)) continue;
        if (line.startsWith('[ALERT]')) errors.add(line.replace(/\s+\(\d+\) :/, ''));
        if (/Loading failure!|Failed to load worker/.test(line)) return errors.failure('HAProxy rejected the reload');
      }
    }
    const problem = worker === undefined ? `did not respond on ${socketPath}` : 'did not start a new worker';
    return errors.failure(`HAProxy ${problem} within ${timeoutMs / 1_000} s; see its log`);
  };
}

function isNew({ pid, uptimeMs }: Worker, previous: Worker | undefined, elapsedMs: number): boolean {
  // A worker that started earlier is the late result of another reload, and may have read the previous files.
  if (uptimeMs > elapsedMs) return false;
  // A restarted container reuses its PIDs.
  return pid !== previous?.pid || uptimeMs < previous.uptimeMs;
}

/** Returns undefined if HAProxy runs without a master, or in another PID namespace. */
function findMaster(worker: Worker | undefined): number | undefined {
  if (worker === undefined) return undefined;
  const parent = Number(readStatus(worker.pid)('PPid'));
  return readStatus(parent)('Name').startsWith('haproxy') ? parent : undefined;
}

/** The master ignores its reload signal during a reload, and for a moment after the new worker has begun to respond. */
async function waitUntilReady(master: number, timeoutMs: number): Promise<void> {
  const endMs = performance.now() + timeoutMs;
  while (hasSignal(readStatus(master)('SigIgn'), 'SIGUSR2') && performance.now() < endMs) await sleep(POLL_MS);
}

/** Resolves with undefined if no worker responds, as can happen during a reload. */
function askWorker(socketPath: string): Promise<Worker | undefined> {
  return new Promise((resolve) => {
    let answer = '';
    const socket = connect({ path: socketPath, signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS) });
    socket.setEncoding('utf8').write('show info float\n');
    socket.on('data', (chunk: string) => {
      answer += chunk;
      if (answer.length > ANSWER_CHARS_MAX) socket.destroy();
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      const field = (name: string): number => Number(new RegExp(`^${name}: ([\\d.]+)\n`, 'm').exec(answer)?.[1]);
      const [pid, uptimeMs] = [field('Pid'), field('Uptime_sec') * 1_000];
      resolve(Number.isNaN(pid + uptimeMs) ? undefined : { pid, uptimeMs });
    });
  });
}

/**
 * Confirms an HAProxy reload through the runtime socket, which the new worker takes over once it has loaded its files.
 */
import { sleep } from '../../../lib/async/wait.ts';
import { tailFile } from '../observe/log-tail.ts';
import { type ChildGroup, CONFIRMED, LoggedErrors, type Observation, POLL_MS } from '../observe/observation.ts';
import { findMaster, isSameWorker, queryWorker, type Worker, waitForWorker } from './worker.ts';

export async function observeHaproxy(
  socketPath: string,
  child: ChildGroup | undefined,
  timeoutMs: number,
): Promise<Observation> {
  // The files are on disk by now, so a worker that starts later has read them.
  const writtenMs = Date.now();
  const previous = await waitForWorker(socketPath, timeoutMs);
  const master = previous && findMaster(previous);
  // The master reports a failed reload on stderr.
  const log = master === undefined ? undefined : await tailFile(`/proc/${master}/fd/2`);
  // While a new HAProxy process tries to bind a busy port, the running process pauses all its listeners.
  const isReplaced = previous && (async () => !isSameWorker(previous, (await queryWorker(socketPath)) ?? previous));
  return async (sent) => {
    if (!sent.ok) return { ...sent, isReplaced };
    const errors = new LoggedErrors();
    let worker: Worker | undefined;
    for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; await sleep(POLL_MS)) {
      if (child !== undefined && child.pid === undefined) return errors.toFailure('HAProxy exited; see its output');
      worker = await queryWorker(socketPath);
      if (worker !== undefined && !isSameWorker(previous, worker)) {
        if (worker.startMs >= writtenMs) return CONFIRMED;
        return errors.toFailure('HAProxy was already loading and may have read the previous files');
      }
      for (const line of (await log?.()) ?? []) {
        // Since HAProxy 3.1, the new worker parses the files, and reports errors under its own PID.
        if (line.startsWith('[ALERT]')) errors.add(line.replace(/\s+\(\d+\) :/, ''));
        if (line.includes(` (${master}) : `) && /Loading failure!|Failed to load worker/.test(line)) {
          return { ...errors.toFailure('HAProxy rejected the reload'), isReplaced };
        }
      }
    }
    const problem = worker === undefined ? `did not respond on ${socketPath}` : 'did not start a new worker';
    return { ...errors.toFailure(`HAProxy ${problem} within ${timeoutMs / 1_000} s; see its log`), isReplaced };
  };
}

/** Runs health check scripts inside containers. */

import { sleep } from '../../../lib/async/wait.ts';
import { type DockerEngine, EngineError } from '../../../lib/docker/engine.ts';
import type { ScriptProbe } from '../../definitions/labels/checks.ts';

/**
 * Prints the shell's PID, which the script inherits through `exec`. The engine knows only the PID outside the
 * container.
 */
const RUN_SCRIPT = 'echo "$$"; exec /bin/sh -c "$0"';
/** Engines start each command in its own process group, so this also kills the script's children. */
const KILL_SCRIPT = 'kill -9 "-$0" || kill -9 "$0"';
/** Size of the header that precedes each output frame. */
const FRAME_HEADER_BYTES = 8;
const PID_BYTES_MAX = FRAME_HEADER_BYTES + 12;
const KILL_TIMEOUT_MS = 10_000;
/** How often to poll the engine for a script's exit status. */
const STATUS_POLL_MS = 50;

type ExecApi = Pick<DockerEngine, 'createExec' | 'startExec' | 'execStatus'>;

/**
 * Returns a factory for probes that run a shell script in the container. A script that times out is killed, because
 * engines leave it running after the client disconnects. No new run starts while the previous run is still active.
 */
export function createScriptProbe(engine: ExecApi, id: string): ScriptProbe {
  return (script, variables) => {
    const env = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
    /** Exec ID of the last run, until it is known to have exited. */
    let lastExecId: string | undefined;
    return {
      text: `script in ${id.slice(0, 12)}: ${script}`,
      title: 'script in the container',
      async run(timeoutMs) {
        const signal = AbortSignal.timeout(timeoutMs);
        let output = Buffer.alloc(0);
        try {
          if (lastExecId !== undefined && (await isRunning(engine, lastExecId, signal))) {
            throw new Error('the script from a previous check is still running in the container');
          }
          lastExecId = undefined;
          lastExecId = await engine.createExec(id, ['/bin/sh', '-c', RUN_SCRIPT, script], env, signal);
          const keep = (chunk: Buffer): void => {
            if (output.length < PID_BYTES_MAX) output = Buffer.concat([output, chunk.subarray(0, PID_BYTES_MAX)]);
          };
          await engine.startExec(lastExecId, keep, signal);
          const status = await waitForExit(engine, lastExecId, signal);
          lastExecId = undefined;
          if (status !== 0) throw new Error(`status ${status}`);
        } catch (error) {
          if (!signal.aborted) throw error;
          const pid = /^\d+(?=\n)/.exec(output.toString('latin1', FRAME_HEADER_BYTES))?.[0];
          // `kill -9 -1` would kill every process.
          if (pid !== undefined && Number(pid) > 1) void kill(engine, id, pid);
          throw new Error(`the script timed out after ${timeoutMs} ms`);
        }
      },
    };
  };
}

async function isRunning(engine: ExecApi, execId: string, signal: AbortSignal): Promise<boolean> {
  try {
    return (await engine.execStatus(execId, signal)) === undefined;
  } catch (error) {
    // Engines discard exec records some time after the command exits.
    if (error instanceof EngineError && error.status === 404) return false;
    throw error;
  }
}

/** Polls because the output stream may close before the engine registers the exit. */
async function waitForExit(engine: ExecApi, execId: string, signal: AbortSignal): Promise<number> {
  for (;;) {
    const status = await engine.execStatus(execId, signal);
    if (status !== undefined) return status;
    await sleep(STATUS_POLL_MS, signal);
  }
}

/** If the script cannot be killed, the next check finds it running. */
async function kill(engine: ExecApi, id: string, pid: string): Promise<void> {
  const signal = AbortSignal.timeout(KILL_TIMEOUT_MS);
  try {
    const execId = await engine.createExec(id, ['/bin/sh', '-c', KILL_SCRIPT, pid], [], signal);
    await engine.startExec(execId, () => {}, signal);
  } catch (error) {
    if (!(error instanceof EngineError)) throw error;
  }
}

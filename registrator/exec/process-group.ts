/**
 * Runs a command in a process group of its own. Signals go to the whole group: a shell or `npm start` runs the real
 * server as a child, which does not receive signals that are sent only to the command.
 */
import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import { signalGroup } from '../../lib/host/signal-group.ts';
import { sleep } from '../../lib/host/wait.ts';

/** Milliseconds between SIGTERM and SIGKILL for processes that still run when the command has ended. */
export const LEFTOVER_GRACE_MS = 5_000;
const LOOK_AGAIN_MS = 20;

export class ProcessGroup {
  #pid: number | undefined;
  /**
   * Resolves with the command's exit status, or 128 + n if signal n ended it. As in a shell, it is 127 if the command
   * does not exist, and 126 if it cannot be started for another reason.
   */
  readonly ended: Promise<number>;

  constructor(
    command: readonly [string, ...string[]],
    env: NodeJS.ProcessEnv,
    stdio: 'inherit' | 'ignore',
    log: Logger,
  ) {
    const [file, ...args] = command;
    // `spawn` throws some errors, such as E2BIG, and emits others.
    this.ended = new Promise<number>((resolve, reject) => {
      // The command needs a separate group, because the terminal's Ctrl-C must not reach it before the service is
      // drained.
      const child = spawn(file, args, { stdio, env, detached: true });
      this.#pid = child.pid;
      child.on('error', reject).once('exit', (code, signal) => {
        resolve(code ?? 128 + (signal === null ? 0 : constants.signals[signal]));
      });
    }).catch((error: NodeJS.ErrnoException) => {
      log.error({ command: file, reason: messageOf(error) }, 'cannot start the command');
      return error.code === 'ENOENT' ? 127 : 126;
    });
  }

  /** Signals every process in the group. Returns false if none is left. */
  signal(name: NodeJS.Signals | 0): boolean {
    return signalGroup(this.#pid, name);
  }

  /** Stops the processes that still run after the command has ended. */
  async clean(graceMs = LEFTOVER_GRACE_MS): Promise<void> {
    const deadline = performance.now() + graceMs;
    if (!this.signal('SIGTERM')) return;
    while (this.signal(0) && performance.now() < deadline) await sleep(LOOK_AGAIN_MS);
    this.signal('SIGKILL');
  }
}

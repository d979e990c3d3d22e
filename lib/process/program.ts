/**
 * One run of a supervised program. Reload signals go to the program, and stop signals go to its whole process group.
 * However the run ends, any remaining processes are stopped, and the caller starts a replacement only after {@link
 * Program.allExited}.
 */

import { sleep, withTimeout } from '../async/wait.ts';
import type { Logger } from '../log/log.ts';
import { readDisposition } from './disposition.ts';
import {
  type Command,
  type Exit,
  formatCommand,
  type GroupOptions,
  isStillMember,
  ProcessGroup,
  sendSignal,
} from './process-group.ts';
import { describeProcess, listProcesses, type ProcessInfo, readProgramName } from './process-table.ts';
import { type RoutingOptions, routeSignal, type SignalScope } from './signal-routing.ts';

/** Graceful shutdown timeout when no service manager enforces one. */
export const STOP_TIMEOUT_MS = 30_000;
/** Delay between SIGTERM and SIGKILL for processes that the program leaves behind. */
const LEFTOVER_GRACE_MS = 5_000;
const POLL_MS = 20;
/** Logged at debug level, because Ctrl-Z sends them, and `timeout` and systemd send SIGCONT with every stop signal. */
const QUIET_SIGNALS: readonly string[] = ['SIGTSTP', 'SIGTTIN', 'SIGTTOU', 'SIGSTOP', 'SIGCONT'];

/** These drop their open requests on SIGTERM, and finish them on SIGQUIT. */
const QUITTING_PROGRAM = /^(nginx|php-fpm[\d.]*)$/;

export interface ProgramOptions extends GroupOptions, RoutingOptions {
  readonly log: Logger;
  /** The scope of signals on systems without a process table. */
  readonly fallbackScope: Exclude<SignalScope, 'program'>;
}

export class Program {
  /** Resolves when the command has exited, along with every process that was handling a stop signal. */
  readonly ended: Promise<Exit>;
  /** Resolves when no process of the group is left. */
  readonly allExited: Promise<void>;
  readonly #command: string;
  readonly #options: ProgramOptions;
  readonly #group: ProcessGroup;
  /** Members that received a stop signal and have a handler for it. */
  readonly #stoppingMembers: ProcessInfo[] = [];
  #isStopRequested = false;
  #hasExited = false;
  #hasEnded = false;
  #killTimer: NodeJS.Timeout | undefined;

  constructor(command: Command, options: ProgramOptions) {
    this.#command = formatCommand(command);
    this.#options = options;
    this.#group = new ProcessGroup(command, options);
    this.ended = this.#waitForEnd();
    this.allExited = this.ended.then(() => this.#stopLeftovers());
  }

  /** The command's PID. Undefined if it could not be started. */
  get pid(): number | undefined {
    return this.#group.pid;
  }

  /** Sends a reload signal. Returns whether a recipient is known to handle it. */
  signal(name: NodeJS.Signals, scope: SignalScope): boolean {
    const { pid } = this;
    if (pid === undefined) return false;
    const table = listProcesses();
    const route = this.#hasExited ? undefined : routeSignal(pid, table, name, this.#options);
    const effective = scope === 'program' && table.length === 0 ? this.#options.fallbackScope : scope;
    // Without a terminal, SIGWINCH is a command to a server such as nginx.
    const isResize = name === 'SIGWINCH' && process.stderr.isTTY;
    const level = isResize || QUIET_SIGNALS.includes(name) ? 'debug' : 'info';
    if (effective === 'group') this.#signalGroup(name, level);
    else if (route !== undefined) {
      const pids = effective === 'process' ? [pid] : route.recipients;
      this.#logSignal(level, name, effective, pids);
      for (const recipient of pids) sendSignal(recipient, name);
    }
    return route?.isHandled ?? false;
  }

  /**
   * Sends a stop signal to the group, and SIGKILL after `killAfterMs`. Without a `name`, each process gets the signal on
   * which it finishes its work.
   */
  stop(name: NodeJS.Signals | undefined, killAfterMs: number | undefined): void {
    if (this.#hasEnded) return;
    this.#isStopRequested = true;
    const members = this.#listOwnMembers();
    const quitting = name === undefined ? members.filter(({ pid }) => QUITTING_PROGRAM.test(readProgramName(pid))) : [];
    const others = members.filter((member) => !quitting.includes(member));
    const signal = name ?? 'SIGTERM';
    this.#trackStoppingMembers(quitting, 'SIGQUIT');
    this.#trackStoppingMembers(others, signal);
    if (quitting.length === 0) this.#signalGroup(signal, 'debug', members);
    else {
      this.#signalEach(quitting, 'SIGQUIT');
      this.#signalEach(others, signal);
    }
    if (killAfterMs === undefined) return;
    this.#killTimer ??= setTimeout(() => {
      const fields = { command: this.#command, signal, killAfterMs };
      this.#options.log.warn(fields, 'the command did not exit in time; killing it');
      this.kill();
    }, killAfterMs);
  }

  kill(): void {
    this.#group.signalAll('SIGKILL');
  }

  #listOwnMembers(): ProcessInfo[] {
    return this.#group.members().filter((member) => !this.#group.isNested(member));
  }

  #signalGroup(name: NodeJS.Signals, level: keyof Logger, members = this.#listOwnMembers()): void {
    const pids = members.map(({ pid }) => pid);
    this.#logSignal(level, name, 'group', pids);
    this.#group.signal(name);
  }

  #signalEach(members: readonly ProcessInfo[], name: NodeJS.Signals): void {
    const pids = members.map(({ pid }) => pid);
    this.#logSignal('debug', name, 'process', pids);
    for (const pid of pids) sendSignal(pid, name);
  }

  /** Call it before sending the signal, while the recipients still have names. */
  #logSignal(level: keyof Logger, signal: NodeJS.Signals, scope: SignalScope, pids: readonly number[]): void {
    this.#options.log[level]({ signal, scope, recipients: pids.map(describeProcess) }, 'sending a signal');
  }

  #trackStoppingMembers(members: readonly ProcessInfo[], name: NodeJS.Signals): void {
    this.#stoppingMembers.push(...members.filter(({ pid }) => readDisposition(pid, name) === 'handled'));
  }

  /** A shell or npm exits immediately on a stop signal, while the server behind it is still finishing its requests. */
  async #waitForEnd(): Promise<Exit> {
    const exit = await this.#group.exited;
    this.#hasExited = true;
    const deadline = performance.now() + STOP_TIMEOUT_MS;
    const hasTime = (): boolean => this.#killTimer !== undefined || performance.now() < deadline;
    const waitForHandlers = async (): Promise<void> => {
      while (this.#stoppingMembers.some(isStillMember) && hasTime()) await sleep(POLL_MS);
    };
    await waitForHandlers();
    // No process is left to forward the signal to nested groups, which also need time to shut down.
    const nested = this.#isStopRequested ? this.#group.members().filter((member) => this.#group.isNested(member)) : [];
    this.#trackStoppingMembers(nested, 'SIGTERM');
    for (const { pid } of nested) sendSignal(pid, 'SIGTERM');
    await waitForHandlers();
    this.#hasEnded = true;
    return exit;
  }

  async #stopLeftovers(): Promise<void> {
    const terminated = this.#group.terminate(LEFTOVER_GRACE_MS).then(() => true);
    if (!(await withTimeout(terminated, 2 * LEFTOVER_GRACE_MS))) {
      const fields = { command: this.#command, pids: this.#group.members().map(({ pid }) => pid) };
      this.#options.log.error(fields, 'cannot kill processes that the command left behind; waiting for them to exit');
      await terminated;
    }
    clearTimeout(this.#killTimer);
  }
}

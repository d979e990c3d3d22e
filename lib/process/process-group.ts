/**
 * Starts a command and tracks it together with every process that it spawns. command.ts builds one-shot commands on top
 * of this, and program.ts builds supervised processes. No group outlives this process unless it has been released.
 *
 * The command is the leader of a new session. The members include process groups that the command creates, as `timeout`
 * and `tini` do, but not daemons, which start their own session.
 */
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process';
import type { Readable } from 'node:stream';
import { sleep } from '../async/wait.ts';
import { isRunning, listProcesses, type ProcessInfo, readProcess } from './process-table.ts';

/** A string runs through `/bin/sh -c`; an array runs without a shell. */
export type Command = string | readonly string[];

/** How the command itself ended. */
export type Exit =
  | { readonly kind: 'exited'; readonly status: number }
  | { readonly kind: 'killed'; readonly signal: NodeJS.Signals }
  | { readonly kind: 'not started'; readonly error: NodeJS.ErrnoException };

export interface GroupOptions {
  readonly stdio: StdioOptions;
  readonly env?: NodeJS.ProcessEnv | undefined;
  /** Keeps the command in our own process group, and lists the processes that belong to it. See terminal.ts. */
  readonly findMembers?: (() => ProcessInfo[]) | undefined;
}

const POLL_MS = 20;
/** Delay between SIGTERM and SIGKILL for groups that are still running when this process exits. */
const EXIT_GRACE_MS = 1_000;

/** Formats a command as one line for the log. */
export function formatCommand(command: Command): string {
  return typeof command === 'string'
    ? command
    : command.map((part) => (/^[\w@%+=:,./-]+$/.test(part) ? part : JSON.stringify(part))).join(' ');
}

export function describeExit(exit: Exit): string {
  if (exit.kind === 'not started') return `cannot start: ${exit.error.message}`;
  return exit.kind === 'exited' ? `exit status ${exit.status}` : `killed by ${exit.signal}`;
}

/** Returns false if there is no such process. A negative `pid` is a process group, and signal 0 only tests for it. */
export function sendSignal(pid: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, name);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/** A process that daemonizes leaves its session. */
export function isStillMember(member: ProcessInfo): boolean {
  return isRunning(member) && readProcess(member.pid)?.session === member.session;
}

export class ProcessGroup {
  static readonly #trackedGroups = new Set<ProcessGroup>();

  /** The command's PID. Undefined if it could not be started. */
  readonly pid: number | undefined;
  /** The piped output streams. */
  readonly output: readonly Readable[];
  /** Resolves when the command itself has exited. Other members may still be running. */
  readonly exited: Promise<Exit>;
  readonly #findMembers: GroupOptions['findMembers'];
  /** Members that were running at the last scan of the process table. */
  #lastSeenMembers: readonly ProcessInfo[] = [];

  constructor(command: Command, { stdio, env, findMembers }: GroupOptions) {
    const [file = '', ...args] = typeof command === 'string' ? ['/bin/sh', '-c', command] : command;
    let child: ChildProcess | undefined;
    // `spawn` throws some errors, such as E2BIG, and emits others.
    this.exited = new Promise<Exit>((resolve, reject) => {
      child = spawn(file, args, { stdio, env, detached: findMembers === undefined });
      child.on('error', reject).once('exit', (status, signal) => {
        resolve(signal === null ? { kind: 'exited', status: status! } : { kind: 'killed', signal });
      });
    }).catch((error: NodeJS.ErrnoException): Exit => ({ kind: 'not started', error }));
    this.pid = child?.pid;
    this.output = [child?.stdout, child?.stderr].flatMap((stream) => stream ?? []);
    this.#findMembers = findMembers;
    if (this.pid === undefined) return;
    if (ProcessGroup.#trackedGroups.size === 0) process.on('exit', ProcessGroup.#stopAll);
    ProcessGroup.#trackedGroups.add(this);
  }

  /** The running members. Empty on systems without a process table. */
  members(): ProcessInfo[] {
    return this.#scan().filter(({ isZombie }) => !isZombie);
  }

  /** Signals the command's own process group. */
  signal(name: NodeJS.Signals): void {
    if (!this.#isTracked) return;
    if (this.#findMembers === undefined) sendSignal(-this.pid!, name);
    else for (const member of this.members()) if (!this.isNested(member)) sendSignal(member.pid, name);
  }

  /** Signals the members in nested groups too. */
  signalAll(name: NodeJS.Signals): void {
    this.signal(name);
    for (const member of this.members()) if (this.isNested(member)) sendSignal(member.pid, name);
  }

  /** Whether a member is in a group that the command has created. Its launcher usually forwards signals to it. */
  isNested({ group }: ProcessInfo): boolean {
    return group !== this.pid && group !== readProcess(process.pid)?.group;
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. Resolves when the group is gone. */
  async terminate(graceMs: number): Promise<void> {
    const deadline = performance.now() + graceMs;
    if (graceMs > 0) this.signalAll('SIGTERM');
    while (this.#isAlive() && performance.now() < deadline) await sleep(POLL_MS);
    // Even SIGKILL takes time, and a process holds its ports and locks until it has exited.
    do {
      this.signalAll('SIGKILL');
      while (this.#lastSeenMembers.some(isStillMember)) await sleep(POLL_MS);
    } while (this.#isAlive() && this.#lastSeenMembers.length > 0);
    this.release();
  }

  /** Stops tracking the group. Its members keep running and receive no more signals. */
  release(): void {
    const tracked = ProcessGroup.#trackedGroups;
    if (tracked.delete(this) && tracked.size === 0) process.off('exit', ProcessGroup.#stopAll);
  }

  get #isTracked(): boolean {
    return ProcessGroup.#trackedGroups.has(this);
  }

  #scan(): ProcessInfo[] {
    if (!this.#isTracked) return [];
    return this.#findMembers?.() ?? listProcesses().filter(({ session }) => session === this.pid);
  }

  #isAlive(): boolean {
    if (!this.#isTracked) return false;
    if (this.#lastSeenMembers.some(isStillMember)) return true;
    const found = this.#scan();
    this.#lastSeenMembers = found.filter(({ isZombie }) => !isZombie);
    // Signal 0 also counts zombies, which linger forever in a container without an init process.
    return found.length > 0 ? this.#lastSeenMembers.length > 0 : sendSignal(-this.pid!, 0);
  }

  /** Runs when this process exits without an orderly shutdown, so it has to block. */
  static #stopAll(this: void): void {
    const groups = [...ProcessGroup.#trackedGroups];
    const deadline = performance.now() + EXIT_GRACE_MS;
    const blocker = new Int32Array(new SharedArrayBuffer(4));
    for (const group of groups) group.signalAll('SIGTERM');
    while (groups.some((group) => group.#isAlive()) && performance.now() < deadline) {
      Atomics.wait(blocker, 0, 0, POLL_MS);
    }
    for (const group of groups) group.signalAll('SIGKILL');
  }
}

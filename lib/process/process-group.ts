/**
 * Starts a command, and tracks it together with every process that it starts. command.ts builds one-shot commands on it,
 * and program.ts supervised programs. No group outlives this process unless it has been released.
 */
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process';
import type { Readable } from 'node:stream';
import { sleep } from '../host/wait.ts';
import { isRunning, listProcesses, type ProcessInfo, readProcess } from './process-table.ts';

/** A string runs through `/bin/sh -c`, and a list without a shell. */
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
  readonly findMembers?: ((command: number) => ProcessInfo[]) | undefined;
}

const POLL_MS = 20;
/** Delay between SIGTERM and SIGKILL for groups that are still running when this process exits. */
const EXIT_GRACE_MS = 1_000;

/** Formats a command as one line for the log. */
export function commandText(command: Command): string {
  return typeof command === 'string'
    ? command
    : command.map((part) => (/^[\w@%+=:,./-]+$/.test(part) ? part : JSON.stringify(part))).join(' ');
}

export function exitText(exit: Exit): string {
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

/** A process that daemonizes leaves its group. */
export function isStillMember(member: ProcessInfo): boolean {
  return isRunning(member) && readProcess(member.pid)?.group === member.group;
}

export class ProcessGroup {
  static readonly #tracked = new Set<ProcessGroup>();

  /** The command's PID. Undefined if it could not be started. */
  readonly pid: number | undefined;
  /** The piped output streams. */
  readonly output: readonly Readable[];
  /** Resolves when the command itself has ended. Other members may still be running. */
  readonly exited: Promise<Exit>;
  readonly #findMembers: GroupOptions['findMembers'];
  /** Members that were running at the last scan of the process table. */
  #lastSeen: readonly ProcessInfo[] = [];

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
    if (ProcessGroup.#tracked.size === 0) process.on('exit', ProcessGroup.#stopAll);
    ProcessGroup.#tracked.add(this);
  }

  /** The running members. Empty on systems without a process table. */
  members(): ProcessInfo[] {
    return this.#scan().filter(({ isZombie }) => !isZombie);
  }

  /** Signals every member. */
  signal(name: NodeJS.Signals): void {
    if (!this.#isTracked) return;
    if (this.#findMembers === undefined) sendSignal(-this.pid!, name);
    else for (const { pid } of this.members()) sendSignal(pid, name);
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. Resolves when the group is gone. */
  async terminate(graceMs: number): Promise<void> {
    const deadline = performance.now() + graceMs;
    if (graceMs > 0) this.signal('SIGTERM');
    while (this.#isAlive() && performance.now() < deadline) await sleep(POLL_MS);
    // Even SIGKILL takes time, and a process holds its ports and locks until it has exited.
    for (this.signal('SIGKILL'); this.#isAlive() && this.#lastSeen.length > 0; this.signal('SIGKILL')) {
      await sleep(POLL_MS);
    }
    this.release();
  }

  /** Stops tracking the group. Its members keep running and receive no more signals. */
  release(): void {
    const tracked = ProcessGroup.#tracked;
    if (tracked.delete(this) && tracked.size === 0) process.off('exit', ProcessGroup.#stopAll);
  }

  get #isTracked(): boolean {
    return ProcessGroup.#tracked.has(this);
  }

  #scan(): ProcessInfo[] {
    if (!this.#isTracked) return [];
    return this.#findMembers?.(this.pid!) ?? listProcesses().filter(({ group }) => group === this.pid);
  }

  #isAlive(): boolean {
    if (!this.#isTracked) return false;
    const hasOwnGroup = this.#findMembers === undefined;
    if (hasOwnGroup && !sendSignal(-this.pid!, 0)) return false;
    if (this.#lastSeen.some(isStillMember)) return true;
    // The kernel counts zombies as members, and they stay forever in a container without an init process.
    const found = this.#scan();
    this.#lastSeen = found.filter(({ isZombie }) => !isZombie);
    return this.#lastSeen.length > 0 || (hasOwnGroup && found.length === 0);
  }

  /** Runs when this process exits without an orderly shutdown, so it has to block. */
  static #stopAll(this: void): void {
    const groups = [...ProcessGroup.#tracked];
    const deadline = performance.now() + EXIT_GRACE_MS;
    const blocker = new Int32Array(new SharedArrayBuffer(4));
    for (const group of groups) group.signal('SIGTERM');
    while (groups.some((group) => group.#isAlive()) && performance.now() < deadline) {
      Atomics.wait(blocker, 0, 0, POLL_MS);
    }
    for (const group of groups) group.signal('SIGKILL');
  }
}

/**
 * Lets a wrapped command keep the terminal. Node.js can give a child its own process group only together with a new
 * session, which has no terminal. An interactive command therefore stays in the wrapper's group. To compensate, this
 * module finds the command's processes by ancestry and detects signals that they have already received.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { fstatSync } from 'node:fs';
import { basename } from 'node:path';
import { isatty } from 'node:tty';
import { sleep } from '../async/wait.ts';
import { listProcesses, type ProcessInfo, readProcess } from './process-table.ts';
import { SIGNAL_DEBOUNCE_MS } from './stop-requests.ts';

export const JOB_CONTROL_SIGNALS: readonly string[] = ['SIGTSTP', 'SIGTTIN', 'SIGTTOU'];
const POLL_MS = 10;

/** Whether this process is the foreground job of a terminal. A script's background job has /dev/null as its input. */
export function isInteractive(): boolean {
  const self = readProcess(process.pid);
  if (self === undefined || self.foregroundGroup !== self.group) return false;
  return isatty(0) || (isatty(2) && !fstatSync(0).isCharacterDevice());
}

/** An init process makes its child the foreground job, which would hide Ctrl-C from the wrapper. */
export function takesOverTerminal(file: string): boolean {
  return /^(?:tini(?:-static)?|docker-init|dumb-init|catatonit)$/.test(basename(file));
}

/** Takes the default action of a job control signal, so that the shell sees a stopped job. Returns once resumed. */
export function suspendSelf(name: NodeJS.Signals): void {
  const listeners = process.listeners(name);
  process.removeAllListeners(name);
  process.kill(process.pid, name);
  for (const listener of listeners) process.on(name, listener);
}

export class SharedTerminal {
  /**
   * An idle `cat` in the shared group. Node.js does not report who sent a signal, but one that was sent to the whole group,
   * such as Ctrl-C, also kills or stops this process.
   */
  #sentinel: ChildProcess | undefined;
  #lastGroupSignal: { readonly name: NodeJS.Signals; readonly atMs: number } | undefined;
  #knownMembers: readonly ProcessInfo[] = [];

  constructor() {
    this.#startSentinel();
  }

  close(): void {
    this.#sentinel?.kill('SIGKILL');
    this.#sentinel = undefined;
  }

  /** Returns this process's descendants, excluding daemons. Remembers them in case they are orphaned later. */
  findMembers(): ProcessInfo[] {
    const table = listProcesses();
    const ownSession = readProcess(process.pid)?.session;
    const candidates = table.filter(({ pid, session }) => session === ownSession && pid !== this.#sentinel?.pid);
    const isKnown = ({ pid, startTime }: ProcessInfo): boolean =>
      this.#knownMembers.some((known) => known.pid === pid && known.startTime === startTime);
    const members = new Set(candidates.filter((candidate) => candidate.parent === process.pid || isKnown(candidate)));
    for (const { pid } of members) for (const child of candidates) if (child.parent === pid) members.add(child);
    this.#knownMembers = [...members];
    return [...members];
  }

  /** Whether the signal that has just arrived was sent to the whole group. Calls must not overlap. */
  async wasSentToGroup(name: NodeJS.Signals): Promise<boolean> {
    const state = await this.#probeSentinel();
    if (state === 'missing') return name === 'SIGINT' || name === 'SIGTSTP';
    const isHit = state === 'stopped' ? JOB_CONTROL_SIGNALS.includes(name) : this.#sentinel?.signalCode === name;
    if (state === 'killed') this.#startSentinel();
    if (state === 'stopped') this.#sentinel?.kill('SIGCONT');
    // A repeated keystroke can arrive before the sentinel has been replaced.
    const last = this.#lastGroupSignal;
    const isRepeated = last?.name === name && performance.now() - last.atMs < SIGNAL_DEBOUNCE_MS;
    if (!isHit && !isRepeated) return false;
    this.#lastGroupSignal = { name, atMs: performance.now() };
    return true;
  }

  #startSentinel(): void {
    const sentinel = spawn('cat', { stdio: ['pipe', 'pipe', 'ignore'] }).on('error', () => {});
    sentinel.stdin?.on('error', () => {});
    this.#sentinel = sentinel.pid === undefined ? undefined : sentinel;
  }

  /** A process with a pending signal cannot echo, so the result does not depend on timing. */
  async #probeSentinel(): Promise<'running' | 'stopped' | 'killed' | 'missing'> {
    const sentinel = this.#sentinel;
    if (sentinel === undefined) return 'missing';
    const token = `${performance.now()}\n`;
    let echoed = '';
    const collect = (chunk: Buffer): void => {
      echoed += chunk.toString();
    };
    sentinel.stdout!.on('data', collect);
    sentinel.stdin!.write(token);
    try {
      while (!echoed.includes(token)) {
        if (sentinel !== this.#sentinel) return 'missing';
        if (sentinel.signalCode !== null || sentinel.exitCode !== null) return 'killed';
        if (readProcess(sentinel.pid!)?.isStopped) return 'stopped';
        await sleep(POLL_MS);
      }
      return 'running';
    } finally {
      sentinel.stdout!.off('data', collect);
    }
  }
}

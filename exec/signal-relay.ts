/** Decides how to relay each signal that the wrapper receives to the wrapped command. */
import { constants } from 'node:os';
import { setImmediate } from 'node:timers/promises';
import { readProcess } from '../lib/process/process-table.ts';
import type { Program } from '../lib/process/program.ts';
import type { SignalScope } from '../lib/process/signal-routing.ts';
import type { Signals } from '../lib/process/stop-requests.ts';
import { JOB_CONTROL_SIGNALS, type SharedTerminal, suspendSelf } from '../lib/process/terminal.ts';

const STOP_SIGNALS: readonly string[] = ['SIGTERM', 'SIGINT', 'SIGQUIT'];
/** Signals that cannot be caught, apply only to the wrapper itself, or are aliases for other signals. */
const UNRELAYED_SIGNALS: readonly string[] = [
  'SIGKILL',
  'SIGSTOP',
  'SIGCHLD',
  'SIGPIPE',
  'SIGXFSZ',
  'SIGSEGV',
  'SIGBUS',
  'SIGFPE',
  'SIGILL',
  'SIGTRAP',
  'SIGSYS',
  'SIGIOT',
  'SIGPOLL',
  'SIGUNUSED',
];
const RELAYED_SIGNALS = Object.keys(constants.signals).filter(
  (name) => !UNRELAYED_SIGNALS.includes(name),
) as NodeJS.Signals[];

export interface RelayOptions {
  readonly signals: Signals;
  readonly scope: SignalScope;
  /** Whether the wrapper is the foreground job of a terminal. */
  readonly isInteractive: boolean;
  /** Set if the command shares the wrapper's process group. */
  readonly terminal: SharedTerminal | undefined;
  program(): Program | undefined;
  /** Called on a stop signal. If `wasSentToGroup` is true, the command has received it too. */
  onStop(name: NodeJS.Signals, wasSentToGroup: boolean): void;
}

export class SignalRelay {
  readonly #options: RelayOptions;
  readonly #listeners = new Map<NodeJS.Signals, () => void>();
  #settled: Promise<void> = Promise.resolve();
  #lastJobControlSignal: NodeJS.Signals | undefined;

  constructor(options: RelayOptions) {
    this.#options = options;
    for (const name of RELAYED_SIGNALS) this.#listeners.set(name, () => this.#receive(name));
    for (const [name, listener] of this.#listeners) options.signals.on(name, listener);
  }

  /** Resolves once every signal received so far has been relayed. */
  get settled(): Promise<void> {
    return this.#settled;
  }

  close(): void {
    for (const [name, listener] of this.#listeners) this.#options.signals.off(name, listener);
  }

  #receive(name: NodeJS.Signals): void {
    const { terminal } = this.#options;
    if (terminal === undefined) {
      this.#relay(name, false);
      return;
    }
    if (name === 'SIGCONT' || JOB_CONTROL_SIGNALS.includes(name)) this.#lastJobControlSignal = name;
    this.#settled = this.#settled.then(async () => {
      if (name !== 'SIGCONT') this.#relay(name, await this.#hasReachedCommand(terminal, name));
      else if (await this.#needsResuming(terminal)) this.#relay(name, false);
    });
  }

  /** `fg` resumes the command directly. Relaying that SIGCONT would undo a subsequent Ctrl-Z. */
  async #needsResuming(terminal: SharedTerminal): Promise<boolean> {
    if (!terminal.findMembers().some(({ isStopped }) => isStopped)) return false;
    // If Ctrl-Z stopped the command, the same signal is pending for this process and arrives by the event loop's next
    // poll phase.
    await setImmediate();
    await setImmediate();
    return this.#lastJobControlSignal === 'SIGCONT';
  }

  /** A command such as `timeout` moves to its own process group, which the terminal does not signal. */
  async #hasReachedCommand(terminal: SharedTerminal, name: NodeJS.Signals): Promise<boolean> {
    const pid = this.#options.program()?.pid;
    const hasLeft = pid !== undefined && readProcess(pid)?.group === pid;
    return (await terminal.wasSentToGroup(name)) && !hasLeft;
  }

  #relay(name: NodeJS.Signals, wasSentToGroup: boolean): void {
    const { scope, isInteractive, onStop } = this.#options;
    const program = this.#options.program();
    const isJobControl = isInteractive && JOB_CONTROL_SIGNALS.includes(name);
    if (STOP_SIGNALS.includes(name)) onStop(name, wasSentToGroup);
    else if (wasSentToGroup) {
      if (isJobControl) suspendSelf(name);
    } else if (!program?.signal(name, name === 'SIGCONT' ? 'group' : scope) && isJobControl) {
      // The kernel discards job control signals sent to a process group that has no terminal.
      program?.signal('SIGSTOP', 'group');
      suspendSelf(name);
      program?.signal('SIGCONT', 'group');
    }
  }
}

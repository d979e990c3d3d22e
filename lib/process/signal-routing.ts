/**
 * Chooses the processes that receive a reload signal. Signaling the whole group kills the workers of a pre-forking
 * server, and signaling only the command kills the shell in front of the server. Instead:
 *
 * 1. The signal passes through shells, launchers and processes that ignore it, to the first program on each branch.
 * 2. Programs that handle it and shells that trap it receive it. Others, such as `tee` in a pipeline, are skipped.
 * 3. If nothing handles it, all of them get its default action, so the whole command exits.
 *
 * {@link RoutingOptions.traps} refines this for shells that trap the signal.
 */
import { type Disposition, type ProcessRole, readDisposition, readRole } from './disposition.ts';
import type { ProcessInfo } from './process-table.ts';
import { managesSignal, readScript } from './traps.ts';

/** `program` follows the rules above. `process` is the command alone, and `group` its whole process group. */
export const SIGNAL_SCOPES = ['program', 'process', 'group'] as const;
export type SignalScope = (typeof SIGNAL_SCOPES)[number];

export interface RoutingOptions {
  /**
   * How a shell's trap is treated. `roster exec` uses `interrupt`, and `exec_cmd` uses `delegate`.
   *
   * - `interrupt`: a trap runs immediately, because the signal also terminates the command that the shell is waiting
   *   for. Jobs in nested groups (`set -m`) are left to the trap.
   * - `delegate`: a trap that controls a background job is the only recipient, so it can translate or withhold the
   *   signal.
   */
  readonly traps: 'interrupt' | 'delegate';
}

interface Route {
  readonly recipients: readonly number[];
  readonly isHandled: boolean;
}

interface Candidate {
  readonly pid: number;
  readonly role: ProcessRole;
  readonly disposition: Disposition;
}

export function routeSignal(
  command: number,
  table: readonly ProcessInfo[],
  name: NodeJS.Signals,
  { traps }: RoutingOptions,
): Route {
  const ownGroup = table.find(({ pid }) => pid === command)?.group;
  /** Lists parents before their children, so that a trap is pending by the time the foreground command exits. */
  const findCandidates = (pid: number): Candidate[] => {
    const role = readRole(pid);
    const disposition = role === 'launcher' ? 'default' : readDisposition(pid, name);
    const self = { pid, role, disposition };
    const isWrapper = role === 'shell' || role === 'launcher';
    if (!isWrapper && disposition !== 'ignored') return [self];
    const isManaged = isTrap(self) && managesSignal(readScript(pid), name);
    const descendants = table
      .filter(({ parent, group }) => parent === pid && !(isManaged && (traps === 'delegate' || group !== ownGroup)))
      .flatMap((child) => findCandidates(child.pid));
    // If a server ignores the signal, the signal must not kill its workers.
    return [self, ...(isWrapper ? descendants : descendants.filter(isHandler))];
  };
  const candidates = findCandidates(command);
  const handlers = candidates.filter(isHandler);
  if (handlers.length === 0) return { recipients: candidates.map(({ pid }) => pid), isHandled: false };
  const interrupts = traps === 'interrupt' && handlers.some(isTrap);
  const delaysTrap = ({ role }: Candidate): boolean => role === 'sleep' || (role !== 'shell' && handlers.every(isTrap));
  const recipients = candidates.filter((candidate) => isHandler(candidate) || (interrupts && delaysTrap(candidate)));
  return { recipients: recipients.map(({ pid }) => pid), isHandled: true };
}

const isHandler = ({ disposition }: Candidate): boolean => disposition === 'handled';
const isTrap = (candidate: Candidate): boolean => candidate.role === 'shell' && isHandler(candidate);

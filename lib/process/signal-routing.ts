/**
 * Chooses the processes that receive a reload signal. Signaling the whole group kills the workers of a pre-forking server,
 * and signaling only the command kills the shell in front of the server. Instead:
 *
 * 1. The signal passes through shells, and through processes that ignore it, to the first other process on each branch.
 * 2. If one of those programs handles it, only the programs that handle it and the shells that trap it receive it. A `tee`
 *    in the same pipeline survives.
 * 3. If only a shell traps it, see {@link Routing.interruptsTraps}.
 * 4. If nothing handles it, it takes its default action on the programs and the shells, so the command ends as a whole.
 */
import { type Disposition, isShell, readDisposition } from './disposition.ts';
import type { ProcessInfo } from './process-table.ts';

/** `program` follows the rules above. `process` is the command alone, and `group` its whole process group. */
export const SIGNAL_SCOPES = ['program', 'process', 'group'] as const;
export type SignalScope = (typeof SIGNAL_SCOPES)[number];

export interface Routing {
  /**
   * Whether the children of a shell that traps the signal receive it even without a handler. A trap runs only once the
   * foreground command has ended, but the signal also kills a server that expects the trap to translate it.
   */
  readonly interruptsTraps: boolean;
}

export interface Route {
  readonly recipients: readonly number[];
  readonly isHandled: boolean;
}

interface Candidate {
  readonly pid: number;
  readonly isShell: boolean;
  readonly disposition: Disposition;
}

export function routeSignal(
  command: number,
  members: readonly ProcessInfo[],
  name: NodeJS.Signals,
  { interruptsTraps }: Routing,
): Route {
  const candidates = findCandidates(command, members, name);
  const handlers = candidates.filter(({ disposition }) => disposition === 'handled');
  if (handlers.length === 0) return { recipients: candidates.map(({ pid }) => pid), isHandled: false };
  const interrupts = interruptsTraps && handlers.every((handler) => handler.isShell);
  const recipients = candidates.filter((each) => handlers.includes(each) || (interrupts && !each.isShell));
  return { recipients: recipients.map(({ pid }) => pid), isHandled: true };
}

/** Lists parents before their children, so that a trap is pending by the time the foreground command ends. */
function findCandidates(pid: number, members: readonly ProcessInfo[], name: NodeJS.Signals): Candidate[] {
  const self = { pid, isShell: isShell(pid), disposition: readDisposition(pid, name) };
  if (!self.isShell && self.disposition !== 'ignored') return [self];
  const below = members
    .filter(({ parent }) => parent === pid)
    .flatMap((child) => findCandidates(child.pid, members, name));
  // A server that ignores the signal must not lose its workers to it.
  return [self, ...(self.isShell ? below : below.filter(({ disposition }) => disposition === 'handled'))];
}

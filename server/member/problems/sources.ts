/** Collects a member's problems from its components. */
import { shell } from '../../../core/util/shell-words.ts';
import type { Member } from '../../../core/wire/messages.ts';
import type { Logger } from '../../config/log.ts';
import { findCertificateProblems, type ListenerTls } from './certificates.ts';
import type { Problem } from './problem.ts';

/** Interval at which new problems are detected and logged. */
const POLL_INTERVAL_MS = 60_000;

export interface ProblemSources {
  readonly tls: readonly ListenerTls[];
  /** Whether any of this member's disks is full. */
  readonly isDiskFull: () => boolean;
  readonly members: () => readonly Member[];
  /** Returns the URL of the open connection to a peer, if any. */
  readonly findConnectedUrl: (id: bigint) => string | undefined;
  readonly isAuditFailing: () => boolean;
  /** Warnings about settings, each with its remedy. */
  readonly settings: () => readonly string[];
}

export function collectProblems(sources: ProblemSources, nowMs: number = Date.now()): Problem[] {
  const found: Problem[] = [];
  if (sources.isDiskFull()) {
    found.push({
      name: 'disk_full',
      severity: 'wrong',
      text: 'the disk is full: the member is rejecting writes but still serving reads',
      remedy: "Free up disk space for the member's --data-dir and --wal-dir.",
    });
  }
  if (sources.isAuditFailing()) {
    found.push({
      name: 'audit_log_not_written',
      severity: 'wrong',
      text: 'cannot write to the --audit-log file',
      remedy:
        "Check the member's log for the cause. Audit entries are buffered in memory and dropped when the buffer is full.",
    });
  }
  for (const text of sources.settings()) found.push({ name: 'settings', severity: 'warning', text, remedy: '' });
  return [...found, ...findMovedMembers(sources), ...findCertificateProblems(sources.tls, nowMs)];
}

/**
 * A member restarted at a new address announces it to the peers that it reaches, but the cluster does not persist the
 * address. If those peers stop, or the member becomes the leader, it can no longer be found.
 */
function findMovedMembers({ members, findConnectedUrl }: ProblemSources): Problem[] {
  return members().flatMap(({ ID, name, peerURLs }) => {
    const url = findConnectedUrl(ID);
    if (url === undefined || peerURLs.includes(url)) return [];
    const text = `member ${name} is reachable at ${url} but registered at ${peerURLs.join(', ')}; the other members will not find it after they restart`;
    const remedy = shell`Run rosterctl member update ${ID.toString(16)} --peer-urls=${url}.`;
    return [{ name: 'member_moved', severity: 'wrong', text, remedy }];
  });
}

/** Problems that are already logged at their source. */
const ALREADY_LOGGED_PROBLEMS: ReadonlySet<string> = new Set([
  'disk_full',
  'audit_log_not_written',
  'settings',
  'tls_files_unusable',
]);

/** Logs every other problem when it first appears, until `signal` is aborted. */
export function logNewProblems(
  problems: () => readonly Problem[],
  log: Pick<Logger, 'warn'>,
  signal: AbortSignal,
): void {
  let known: ReadonlySet<string> = new Set();
  const poll = () => {
    const current = problems().filter(({ name }) => !ALREADY_LOGGED_PROBLEMS.has(name));
    for (const { name, text, remedy } of current) {
      if (!known.has(text)) log.warn({ problem: name }, `${text}. ${remedy}`.trim());
    }
    known = new Set(current.map(({ text }) => text));
  };
  poll();
  const timer = setInterval(poll, POLL_INTERVAL_MS);
  timer.unref();
  signal.addEventListener('abort', () => clearInterval(timer), { once: true });
}

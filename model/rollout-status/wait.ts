/**
 * Decides from successive rows when `--wait` ends. Has no clock and does no I/O.
 *
 * Reports lag behind their instances, so a verdict counts only once it has lasted for as long as it could be retracted.
 */
import { isCanaryTrack } from '../rollouts/change.ts';
import { DEFAULT_POLICY, RECONNECT_GRACE_MS } from '../rollouts/policy.ts';
import type { GroupProgress, ReportedHalt } from '../rollouts/progress.ts';
import { ABANDONED_REASON } from '../rollouts/records.ts';
import { createRow, isFinished, type Row, type RowCause } from './rows.ts';

/** How long an instance may take to write or replace its report. */
export const REPORT_DELAY_MS = 5_000;
/** Longer than an application's longest delay between connection attempts. Its agent can register it before that. */
export const RETURN_DELAY_MS = 30_000;

export type RolloutVerdict =
  | { readonly kind: 'pending' | 'complete' | 'no-instances' }
  | { readonly kind: 'halted'; readonly group: GroupProgress; readonly halt: ReportedHalt }
  | { readonly kind: 'rejected'; readonly instance: string; readonly why: string }
  /** All other instances are updated. */
  | { readonly kind: 'unhealthy' | 'unconfirmable' | 'unconfirmed' };

export interface WaitOptions {
  /** If set, only the instances of this canary release are awaited. */
  readonly canary: number | undefined;
  /** Instances that take no turns begin to report with the first release. */
  readonly isFirstRelease: boolean;
  readonly requiresConfirmation: boolean;
}

export interface WaitProgress {
  readonly verdict: RolloutVerdict;
  readonly awaited: readonly Row[];
  /** The instances that do not report and are not awaited. They may have been stopped on purpose. */
  readonly lost: readonly Row[];
}

/** Waiting longer does not finish these instances. */
const FINAL_CAUSES: readonly RowCause[] = ['unhealthy', 'crashing', 'drift'];

const hasReport = ({ subscriber, group }: Row): boolean => (subscriber ?? group) !== undefined;

const listProcesses = ({ subscriber }: Row): string[] =>
  subscriber?.reporters.flatMap(({ process, restartsAtOnce }) => (restartsAtOnce ? process : [])) ?? [];

export class RolloutWait {
  /** The instances that were not finished when they were last seen. A report that disappears confirms nothing. */
  readonly unfinished = new Set<string>();
  readonly #options: WaitOptions;
  /** By instance name: the processes that restart their command without a turn, and so report no failure. */
  readonly #unpacedProcesses = new Map<string, readonly string[]>();
  #last: { readonly id: string; readonly sinceMs: number } | undefined;
  /** The earliest time at which the rollout can be complete. Undefined before the first observation. */
  #stableMs: number | undefined;
  /** The first observation after the last outage. Undefined during an outage. */
  #reconnectedMs: number | undefined = Number.NEGATIVE_INFINITY;

  constructor(options: WaitOptions) {
    this.#options = options;
  }

  /** Reports may expire during an outage, so the next verdict waits for their instances to reconnect. */
  noteOutage(): void {
    this.#reconnectedMs = undefined;
  }

  /** Whether the rows of unreported instances, which are expensive to find, can change the verdict. */
  needsUnreported(rows: readonly Row[]): boolean {
    return isEndOfRollout(this.#judge(rows));
  }

  /** `crashedEarlier` names the instances that kept crashing before the change, and may be between two restarts. */
  observe(observed: readonly Row[], nowMs: number, crashedEarlier: readonly string[] = []): WaitProgress {
    const rows = this.#expectReturn(observed, crashedEarlier);
    const names = new Set(rows.map(({ name }) => name));
    const vanished = [...this.unfinished].flatMap((name) => (names.has(name) ? [] : createRow(name, 'expired')));
    const awaited = rows.filter((row) => this.#isAwaited(row));
    const returning = rows.filter((row) => this.#isReturning(row));
    for (const { name } of awaited) this.unfinished.delete(name);
    this.#stableMs ??= nowMs + (this.#options.isFirstRelease ? REPORT_DELAY_MS : 0);
    for (const row of awaited) {
      if (!isFinished(row)) this.unfinished.add(row.name);
      const [processes, isKnown] = [listProcesses(row), this.#unpacedProcesses.has(row.name)];
      if (processes.length === 0 || (isKnown && isFinished(row))) continue;
      if (!isKnown) this.#unpacedProcesses.set(row.name, processes);
      // Such an instance is observed for as long as a turn would have observed it.
      this.#stableMs = nowMs + DEFAULT_POLICY.minHealthyMs;
    }
    const verdict = this.#judge(rows);
    const id = [identify(verdict), ...returning.map(({ name }) => name)].join('\n');
    if (id !== this.#last?.id) this.#last = { id, sinceMs: nowMs };
    this.#reconnectedMs ??= nowMs;
    const finalMs = Math.max(
      this.#last.sinceMs + (returning.length > 0 && isEndOfRollout(verdict) ? RETURN_DELAY_MS : findDelayMs(verdict)),
      this.#reconnectedMs + RECONNECT_GRACE_MS,
      isComplete(verdict) ? this.#stableMs : nowMs,
    );
    const isFinal = nowMs >= finalMs;
    const lost = [...vanished, ...rows.filter((row) => this.#isLost(row) && (isFinal || !returning.includes(row)))];
    return isFinal
      ? { verdict, awaited, lost }
      : { verdict: { kind: 'pending' }, awaited: [...awaited, ...returning], lost };
  }

  #expectReturn(rows: readonly Row[], names: readonly string[]): Row[] {
    const absent = new Set(names);
    for (const row of rows) if (hasReport(row) || row.cause === 'held') absent.delete(row.name);
    for (const name of absent) this.unfinished.add(name);
    return [...rows.filter(({ name }) => !absent.has(name)), ...[...absent].map((name) => createRow(name, 'missing'))];
  }

  /** An unreachable instance may be a canary, but its labels are unknown, so a canary only names it. */
  #isAwaited(row: Row): boolean {
    const { canary } = this.#options;
    return canary === undefined ? hasReport(row) || row.cause === 'held' : row.subscriber?.due === canary;
  }

  #isReturning({ name, cause }: Row): boolean {
    return (
      this.#options.canary === undefined && (cause === 'silent' || cause === 'missing') && this.unfinished.has(name)
    );
  }

  #isLost(row: Row): boolean {
    if (hasReport(row) || this.#isAwaited(row)) return false;
    const isRegistered = row.cause === 'silent' || row.cause === 'missing';
    return this.#options.canary === undefined || !isRegistered || this.unfinished.has(row.name);
  }

  #judge(rows: readonly Row[]): RolloutVerdict {
    const awaited = rows.filter((row) => this.#isAwaited(row));
    const failure = this.#findHalt(rows) ?? this.#findExit(rows) ?? findRejection(awaited);
    if (failure !== undefined) return failure;
    if (awaited.length === 0) return { kind: 'no-instances' };
    const causes = new Set(awaited.map(({ cause }) => cause));
    if (awaited.some((row) => !isFinished(row) && !FINAL_CAUSES.includes(row.cause))) return { kind: 'pending' };
    if (causes.has('unhealthy') || causes.has('crashing')) return { kind: 'unhealthy' };
    if (causes.has('drift')) return { kind: 'unconfirmable' };
    // Until the promotion, an instance could still return to values that the caller is about to revoke.
    if (rows.some(({ group, member }) => (group?.turns ?? 0) > 0 || member?.isOnProbation)) return { kind: 'pending' };
    return { kind: causes.has('unconfirmed') && this.#options.requiresConfirmation ? 'unconfirmed' : 'complete' };
  }

  /** A canary can fix a halted release, so it ignores the halts of the stable one. */
  #findHalt(rows: readonly Row[]): RolloutVerdict | undefined {
    const isRelevant = ({ record }: ReportedHalt): boolean =>
      this.#options.canary === undefined || record === undefined || isCanaryTrack(record.change.track);
    const { group } = rows.find((row) => row.group?.halts.some(isRelevant)) ?? {};
    const halt = group?.halts.find(isRelevant);
    return group && halt && { kind: 'halted', group, halt };
  }

  #findExit(rows: readonly Row[]): RolloutVerdict | undefined {
    const running = new Set(rows.flatMap(listProcesses));
    const [instance] = [...this.#unpacedProcesses].find(([, own]) => own.some((each) => !running.has(each))) ?? [];
    return instance === undefined
      ? undefined
      : { kind: 'rejected', instance, why: 'it has exited or become unreachable' };
  }
}

const isComplete = ({ kind }: RolloutVerdict): boolean => kind === 'complete' || kind === 'unconfirmed';
const isEndOfRollout = (verdict: RolloutVerdict): boolean => isComplete(verdict) || verdict.kind === 'no-instances';

function findDelayMs(verdict: RolloutVerdict): number {
  if (verdict.kind !== 'halted') return isComplete(verdict) ? 0 : REPORT_DELAY_MS;
  if (verdict.halt.reason === ABANDONED_REASON) return RECONNECT_GRACE_MS;
  // The halt of another prefix's group is known only from its members' reports.
  return verdict.halt.record === undefined ? REPORT_DELAY_MS : 0;
}

function identify(verdict: RolloutVerdict): string {
  if (verdict.kind === 'halted') return `halted ${verdict.halt.instance}`;
  return verdict.kind === 'rejected' ? `rejected ${verdict.instance}` : verdict.kind;
}

function findRejection(rows: readonly Row[]): RolloutVerdict | undefined {
  const { subscriber } = rows.find(({ cause }) => cause === 'rejected') ?? {};
  return subscriber?.rejection && { kind: 'rejected', instance: subscriber.name, why: subscriber.rejection.why };
}

/** Runs reload/machine.ts for one group: performs its steps on the files and the service, and reports their outcomes. */
import { sleep } from '../../lib/async/wait.ts';
import { groupBy } from '../../model/grouping.ts';
import type { Candidate } from '../reload/candidate.ts';
import {
  findNextTickMs,
  type GroupEvent,
  type GroupState,
  hasPendingWork,
  INITIAL_STATE,
  listRestored,
  type Policy,
  type ReloadStep,
  type ReloadRollback,
  type SetResult,
  transition,
} from '../reload/machine.ts';
import { HarmfulReloadError } from '../reload/reload.ts';
import type { ReloadedService, ReloadOutcome } from '../reload/service.ts';
import { listStatuses } from '../reload/set-status.ts';
import type { FileSet } from './file-set.ts';
import type { ResourceSet, SetOffer } from './resource-set.ts';

/** While other checks are running, results are collected for this long, because each event visits every changed set. */
const RESULT_BATCH_MS = 50;
/** Interval for checking whether someone else has restarted the service during an outage. */
const REPLACEMENT_POLL_MS = 1_000;

interface Entry {
  readonly files: FileSet;
  readonly owner: ResourceSet;
}

interface Task {
  readonly owners: readonly ResourceSet[];
  readonly done: Promise<void>;
}

export interface DrivenGroup {
  readonly members: ReadonlySet<ResourceSet>;
  render(member: ResourceSet): void;
  /** Called when a change completes or fails. */
  onProgress(): void;
}

export class ReloadDriver {
  readonly #service: ReloadedService | undefined;
  readonly #group: DrivenGroup;
  readonly #policy: Policy;
  readonly #entries = new Map<string, Entry>();
  /** The file operations in progress. */
  readonly #tasks = new Set<Task>();
  #state = INITIAL_STATE;
  #stagedResults: SetResult[] = [];
  #stagingCount = 0;
  #lastReload: ReloadOutcome | undefined;
  #reloadedMs = Number.NEGATIVE_INFINITY;
  #tickTimer: NodeJS.Timeout | undefined;
  #resultTimer: NodeJS.Timeout | undefined;
  #replacementPoll: AbortController | undefined;
  #idleWaiters: (() => void)[] = [];

  constructor(service: ReloadedService | undefined, group: DrivenGroup, policy: Policy) {
    this.#service = service;
    this.#group = group;
    this.#policy = policy;
  }

  /** Whether a service that starts now would read only complete, checked files. */
  get areFilesStable(): boolean {
    const { step, sets } = this.#state;
    return (
      step?.kind !== 'write' && step?.kind !== 'restore' && [...sets.values()].every(({ disk }) => disk !== 'unchecked')
    );
  }

  /** The resources that can have caused a crash now: those being reloaded, or otherwise all of them. */
  get suspects(): ReadonlySet<ResourceSet> {
    const { step } = this.#state;
    const owners = step?.kind === 'reload' ? [...step.sets].flatMap((set) => this.#entries.get(set)?.owner ?? []) : [];
    return owners.length > 0 ? new Set(owners) : this.#group.members;
  }

  get isIdle(): boolean {
    const { step, sets } = this.#state;
    return step === undefined && [...sets.values()].every(({ staged }) => staged === undefined);
  }

  hasReloadedSince(sinceMs: number): boolean {
    const { step } = this.#state;
    return step?.kind === 'reload' || step?.rollback !== undefined || this.#reloadedMs >= sinceMs;
  }

  offer(offers: readonly SetOffer[]): void {
    if (offers.length === 0) return;
    for (const { set, files, owner } of offers) this.#entries.set(set, { files, owner });
    this.#dispatch({ kind: 'offer', offers });
  }

  /**
   * Resolves once former members no longer change the files in `dests`, whose pending reloads stay marked on disk. Their
   * other pending files are still reloaded, and rolled back if that fails.
   */
  async handOver(dests: ReadonlySet<string>): Promise<void> {
    const hasLeft = (owner: ResourceSet): boolean => !this.#group.members.has(owner);
    const isReplaced = (owner: ResourceSet): boolean =>
      hasLeft(owner) && owner.resource.templates.some(({ dest }) => dests.has(dest));
    const listSets = (matches: typeof hasLeft) =>
      [...this.#state.sets].filter(([set]) => matches(this.#entries.get(set)!.owner));
    if (listSets(hasLeft).length > 0) {
      this.#dispatch({ kind: 'remove', sets: new Set(listSets(isReplaced).map(([set]) => set)) });
      const offers = listSets(hasLeft).map(([set, { options }]) => ({ set, options, candidates: [] }));
      this.#dispatch({ kind: 'offer', offers });
    }
    await Promise.all([...this.#tasks].flatMap(({ owners, done }) => (owners.some(isReplaced) ? done : [])));
  }

  startChild(): void {
    if (!this.#state.mustStart && !this.#state.isClosed) this.#dispatch({ kind: 'start' });
  }

  /** Resolves once only retries are left. */
  async whenIdle(): Promise<void> {
    while (!this.isIdle) await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
    await Promise.all(Array.from(this.#tasks, ({ done }) => done));
  }

  /** Resolves once the files that are being written have been reloaded. */
  async close(): Promise<void> {
    this.#dispatch({ kind: 'close' });
    await this.whenIdle();
  }

  #dispatch(event: GroupEvent): void {
    const [before, policy, nowMs] = [this.#state, this.#policy, performance.now()];
    const state = transition(transition(before, event, policy, nowMs), { kind: 'tick' }, policy, nowMs);
    this.#state = state;
    if (event.kind === 'offer' && !hasPendingWork(before)) this.#service?.noteWrite();
    this.#runStaging(before);
    if (state.step !== undefined && state.step !== before.step) this.#runStep(state.step);
    if ((state.outage ?? state.step?.rollback) === undefined || state.isClosed) this.#replacementPoll?.abort();
    clearTimeout(this.#tickTimer);
    const waitMs = state.isClosed ? Number.POSITIVE_INFINITY : findNextTickMs(state, policy, nowMs) - nowMs;
    if (Number.isFinite(waitMs))
      this.#tickTimer = setTimeout(() => this.#dispatch({ kind: 'tick' }), Math.ceil(waitMs));
    const hasVerdict = this.#report();
    const isIdle = this.isIdle;
    if (isIdle) for (const resolve of this.#idleWaiters.splice(0)) resolve();
    if (isIdle || hasVerdict || event.kind === 'committed') this.#group.onProgress();
  }

  /** Returns whether any set has finished or failed. */
  #report(): boolean {
    const statuses = listStatuses(this.#state, this.#policy);
    const owners = new Set<ResourceSet>();
    let hasVerdict = false;
    for (const [set, { files, owner }] of this.#entries) {
      const status = statuses.get(set);
      if (status === undefined) this.#entries.delete(set);
      const isSame = status?.kind === files.status?.kind && status?.failure === files.status?.failure;
      if (!this.#group.members.has(owner) || (isSame && status?.kind === 'in-progress')) continue;
      hasVerdict ||= !isSame && (status === undefined || status.failure !== undefined);
      files.report(status);
      owners.add(owner);
    }
    for (const owner of owners) owner.handleProgress();
    return hasVerdict;
  }

  #runStaging(before: GroupState): void {
    const started: Entry[] = [];
    for (const [set, entry] of this.#entries) {
      const [earlier, staged] = [before.sets.get(set)?.staged, this.#state.sets.get(set)?.staged];
      if (earlier === staged) continue;
      if (earlier?.isChecked) this.#track([entry], entry.files.discard());
      if (staged?.isChecked === false) started.push(entry);
    }
    // The files of one resource report together, so that they share a reload.
    for (const entries of groupBy(started, ({ owner }) => owner).values()) this.#track(entries, this.#stage(entries));
  }

  async #stage(entries: readonly Entry[]): Promise<void> {
    this.#stagingCount++;
    const results = await Promise.all(entries.map(({ files }) => files.stage(this.#findStaged(files))));
    if (!this.#group.members.has(entries[0]!.owner)) for (const { files } of entries) await files.discard();
    this.#withdrawOutdated(entries);
    for (const result of results) this.#stagedResults.push(result);
    const flush = (): void => {
      clearTimeout(this.#resultTimer);
      this.#resultTimer = undefined;
      this.#dispatch({ kind: 'staged', results: this.#stagedResults.splice(0) });
    };
    if (--this.#stagingCount === 0) flush();
    else this.#resultTimer ??= setTimeout(flush, RESULT_BATCH_MS);
  }

  #runStep(step: ReloadStep): void {
    const entries = [...step.sets].flatMap((set) => (this.#state.sets.has(set) ? this.#entries.get(set)! : []));
    const done = this.#perform(step, entries).then((event) => {
      this.#withdrawOutdated(entries);
      this.#dispatch(event);
    });
    // A removed resource need not wait for a reload.
    if (step.kind !== 'reload') this.#track(entries, done);
  }

  async #perform({ kind, rollback }: ReloadStep, entries: readonly Entry[]): Promise<GroupEvent> {
    switch (kind) {
      case 'write':
        this.#service?.noteWrite();
        return { kind: 'written', results: await this.#write(entries) };
      case 'reload':
        return this.#reload(entries, rollback);
      case 'restore': {
        this.#service?.noteWrite();
        const restored = entries.filter(({ files }) => rollback?.restored.has(files.id) ?? true);
        const results = await Promise.all(restored.map(({ files }) => files.restore(rollback?.failure)));
        return { kind: 'restored', results };
      }
      case 'commit': {
        const { confirms } = this.#lastReload!;
        await Promise.all(entries.map(({ files, owner }) => files.commit(confirms(owner.reload))));
        return { kind: 'committed' };
      }
    }
  }

  async #write(entries: readonly Entry[]): Promise<SetResult[]> {
    const candidates = entries.map(({ files }) => this.#findStaged(files));
    // A check in place can depend on the files of other resources, so all files are written first.
    const checks = await Promise.all(entries.map(({ files }) => files.write()));
    const results = await Promise.all(checks.map((check) => check()));
    // For the same reason, one bad set can fail all checks.
    const rejected = results.flatMap(({ failure }, index) => (failure?.stage === 'check' ? index : []));
    for (const index of rejected.length > 1 ? rejected : []) {
      const { files } = entries[index]!;
      const result = files.disk === 'unchecked' ? results[index]! : await files.stage(candidates[index]!);
      results[index] = result.failure === undefined && result.isChange ? await (await files.write())() : result;
    }
    const written = entries.filter((_entry, index) => results[index]!.failure === undefined);
    for (const owner of new Set(written.map(({ owner }) => owner))) await owner.updateLive();
    return results.map((result, index) => ({ ...result, disk: entries[index]!.files.disk }));
  }

  async #reload(entries: readonly Entry[], rollback: ReloadRollback | undefined): Promise<GroupEvent> {
    const owners = [...new Set(entries.map(({ owner }) => owner))];
    const steps = owners.map(({ reload }) => reload);
    const units = entries.flatMap(({ files }) => files.pendingUnits);
    const outcome = await this.#service!.reload({
      steps,
      allSteps: Array.from(this.#group.members, ({ reload }) => reload),
      dests: units.map(({ resource }) => resource.dest),
      hadFiles: units.length > 0 && units.every(({ file }) => file.wasLoaded),
      failsOnExit: owners.some(({ pacing }) => pacing !== undefined),
    });
    const { error, confirms, hasDied, hasReturned } = outcome;
    const isHarmful = error instanceof HarmfulReloadError;
    this.#lastReload = outcome;
    this.#reloadedMs = performance.now();
    if (isHarmful) void this.#awaitReplacement(error);
    if (error === undefined) {
      for (const owner of owners) owner.noteReload(rollback !== undefined);
      for (const member of this.#group.members) if (member.crash !== undefined) member.recordRecovery();
    }
    const failure = error && ({ stage: 'reload', message: error.message, isHarmful, hasDied, hasReturned } as const);
    if (rollback !== undefined && (failure === undefined || hasDied)) {
      const mark = async (each: Candidate): Promise<void> =>
        this.#entries.get(each.set)?.files.markRejected(each, rollback.failure, hasDied);
      await Promise.all(listRestored(rollback).map(mark));
    }
    return { kind: 'reloaded', failure, isConfirmed: steps.length > 0 && steps.every(confirms) };
  }

  async #awaitReplacement({ isReplaced }: HarmfulReloadError): Promise<void> {
    this.#replacementPoll?.abort();
    this.#replacementPoll = new AbortController();
    const { signal } = this.#replacementPoll;
    do await sleep(REPLACEMENT_POLL_MS, signal);
    while (!signal.aborted && !(await isReplaced()));
    if (!signal.aborted) this.#dispatch({ kind: 'service-replaced' });
  }

  #withdrawOutdated(entries: readonly Entry[]): void {
    for (const owner of new Set(entries.map(({ owner }) => owner))) {
      const offers = this.#group.members.has(owner) ? owner.withdrawOutdated() : [];
      if (offers.length > 0) this.#group.render(owner);
      this.offer(offers);
    }
  }

  #findStaged({ id }: FileSet): Candidate {
    return this.#state.sets.get(id)!.staged!.candidate;
  }

  #track(entries: readonly Entry[], work: Promise<void>): void {
    const task = { owners: entries.map(({ owner }) => owner), done: work.finally(() => this.#tasks.delete(task)) };
    this.#tasks.add(task);
  }
}

/**
 * Schedules the resources that share a reload command; a resource without a reload command gets its own group. Each
 * pass renders all changed members at a single revision, then has reloader.ts reload once. Failures are retried. Groups
 * run independently.
 */

import { Backoff, sleep, withTimeout } from '../../lib/host/wait.ts';
import type { ReloadAction } from '../reload/reload-action.ts';
import { Reloader, type ReloaderSettings } from '../reload/reloader.ts';
import type { KeyDiscovery } from './key-discovery.ts';
import type { PacingSettings } from './pacing.ts';
import type { ResourceSet } from './resource-set.ts';
import type { ConcurrencyLimiter } from './slots.ts';
import type { KeyIndex } from './unit-types.ts';

export interface Timing {
  /** A pass starts after `waitMinMs` without a change, but no later than `waitMaxMs` after the first change. */
  waitMinMs: number;
  waitMaxMs: number;
  /** Whether a key change after `waitMinMs` of quiet skips the wait, unless its resource needs batching. */
  leadingEdge: boolean;
  /** Retry backoff, doubling from the minimum to the maximum, with jitter. */
  retryMinMs: number;
  retryMaxMs: number;
  /** How long a pass waits for a slow check of a staged file before it reloads for the other members. */
  slowCheckWaitMs: number;
  /** How long the service gets to read its files after an unconfirmed reload, before a check in place replaces them. */
  unconfirmedReloadWaitMs: number;
}

export const DEFAULT_TIMING: Timing = {
  waitMinMs: 20,
  waitMaxMs: 200,
  leadingEdge: true,
  retryMinMs: 1_000,
  retryMaxMs: 30_000,
  slowCheckWaitMs: 1_000,
  unconfirmedReloadWaitMs: 2_000,
};

export interface GroupSettings extends PacingSettings, ReloaderSettings {
  index: KeyIndex;
  discovery: KeyDiscovery;
  timing: Timing;
  /** Limits concurrent file updates across all groups. */
  applySlots: ConcurrencyLimiter;
}

/** Maximum number of re-renders triggered by newly discovered DNS names or services. */
const LOOKUP_ROUNDS_MAX = 10;

export class ReloadGroup {
  readonly #settings: GroupSettings;
  readonly #reloader: Reloader;
  readonly #members = new Set<ResourceSet>();
  readonly #dirtyMembers = new Set<ResourceSet>();
  readonly #pendingApplies = new Map<ResourceSet, Promise<void>>();
  /** Changed members whose files were still being updated when a pass started. They need another pass. */
  readonly #postponedMembers = new Set<ResourceSet>();
  /** Members that finished writing too late for their pass's reload. They are reloaded before they change again. */
  readonly #lateMembers = new Set<ResourceSet>();
  /** Members that get the next pass to themselves, so that a failed retry does not roll back new changes. */
  readonly #retriedMembers = new Set<ResourceSet>();
  /** Whether the current pass is still waiting for its members. A member that finishes later needs another pass. */
  #isAwaitingMembers = false;
  readonly #closed = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  #deadlineMs: number | undefined;
  #changedMs = Number.NEGATIVE_INFINITY;
  #retryTimer: NodeJS.Timeout | undefined;
  #retryAtMs: number | undefined;
  readonly #backoff: Backoff;
  #running: Promise<void> | undefined;
  #reloading: Promise<void> | undefined;
  #needsAnotherPass = false;
  #isOneTime = false;

  constructor(action: ReloadAction | undefined, settings: GroupSettings) {
    this.#settings = settings;
    this.#backoff = new Backoff(settings.timing.retryMinMs, settings.timing.retryMaxMs);
    this.#reloader = new Reloader(action, settings, this.#members, () => this.#requestPass());
  }

  get size(): number {
    return this.#members.size;
  }

  /** Whether the member has no change in progress. A retry may still be pending after a failure. */
  isSettled(member: ResourceSet): boolean {
    const isDue =
      this.#dirtyMembers.has(member) || this.#postponedMembers.has(member) || this.#pendingApplies.has(member);
    return this.#running === undefined && !isDue;
  }

  /** The earliest time of the member's next retry, in Unix milliseconds. */
  findRetryMs(member: ResourceSet): number | undefined {
    return this.#retryAtMs === undefined ? undefined : Math.max(this.#retryAtMs, member.backoffEndMs);
  }

  add(member: ResourceSet): void {
    this.#members.add(member);
    member.join({ rerun: () => this.runNow([member]), isServiceStarted: () => this.#reloader.isServiceStarted });
  }

  /** Resolves once the member has stopped changing its files. A pending reload stays marked on disk. */
  async remove(member: ResourceSet): Promise<void> {
    this.#members.delete(member);
    this.#dirtyMembers.delete(member);
    this.#postponedMembers.delete(member);
    member.leave(this.#settings.index);
    member.retire();
    await Promise.all([member.pacing?.close(), this.#pendingApplies.get(member)]);
    if (this.#running === undefined) this.#retryAfterRecoveries();
  }

  /** Called when one of a member's keys or services changes. Starts or schedules a pass. */
  onKeysChanged(member: ResourceSet): void {
    // The single pass loads keys itself, which must not start a second one beside it.
    if (this.#isOneTime) return;
    const { leadingEdge, waitMinMs } = this.#settings.timing;
    const now = performance.now();
    const isIsolated = this.#deadlineMs === undefined && now - this.#changedMs >= waitMinMs;
    this.#changedMs = now;
    if (leadingEdge && isIsolated && !member.needsBatching) {
      this.#dirtyMembers.add(member);
      this.#requestPass();
    } else this.schedule(member);
  }

  /** Schedules a debounced pass for a changed member. */
  schedule(member: ResourceSet): void {
    this.#dirtyMembers.add(member);
    if (this.#closed.signal.aborted) return;
    const now = Date.now();
    const { waitMinMs, waitMaxMs } = this.#settings.timing;
    this.#deadlineMs ??= now + waitMaxMs;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#requestPass(), Math.max(0, Math.min(waitMinMs, this.#deadlineMs - now)));
  }

  /** Renders the given members immediately (by default all of them) and compares them with the disk. */
  runNow(members: Iterable<ResourceSet> = this.#members): void {
    for (const member of members) {
      member.force();
      this.#dirtyMembers.add(member);
    }
    this.#requestPass();
  }

  /**
   * Runs one complete pass over all members, without retries. Returns false if anything failed. Does not start a child
   * process.
   */
  async once(): Promise<boolean> {
    this.#isOneTime = true;
    this.#reloader.disableChild();
    for (const member of this.#members) this.#dirtyMembers.add(member);
    await this.#runPass(Number.POSITIVE_INFINITY);
    return !this.#reloader.failed && [...this.#members].every((member) => !member.failed);
  }

  /**
   * Aborts all checks and stops scheduling passes. Waits for any running or pending reload, then stops the child
   * process unless `leaveChild` is set.
   */
  async close(leaveChild = false): Promise<void> {
    this.#closed.abort();
    clearTimeout(this.#timer);
    clearTimeout(this.#retryTimer);
    for (const member of this.#members) member.retire();
    await this.#running;
    await Promise.all(this.#pendingApplies.values());
    await Promise.all([
      this.#reloader.close(leaveChild),
      ...Array.from(this.#members, ({ pacing }) => pacing?.close()),
    ]);
    for (const member of this.#members) member.leave(this.#settings.index);
  }

  #requestPass(): void {
    clearTimeout(this.#timer);
    this.#deadlineMs = undefined;
    if (this.#closed.signal.aborted) return;
    if (this.#running !== undefined) {
      this.#needsAnotherPass = true;
      return;
    }
    this.#running = this.#loop();
  }

  async #loop(): Promise<void> {
    do {
      this.#needsAnotherPass = false;
      await this.#runPass(this.#settings.timing.slowCheckWaitMs);
      // Members whose output was rejected immediately re-render their last accepted templates with the current keys.
      const rejected = [...this.#members].filter((member) => member.takeRejection());
      for (const member of rejected) this.#dirtyMembers.add(member);
      // They go first, because a retry that fails would roll them back again.
      if (rejected.length > 0) this.#needsAnotherPass = true;
      else this.#retryAfterRecoveries();
      // Steady changes can keep this loop running indefinitely.
      if (this.#needsAnotherPass) this.#settings.onSettled();
    } while (this.#needsAnotherPass && !this.#closed.signal.aborted);
    // Cleared in the same tick as the last check of #needsAnotherPass, so that no pass request is lost.
    this.#running = undefined;
    this.#scheduleRetry();
  }

  #retryAfterRecoveries(): void {
    const retries = this.#reloader.takeRetries();
    for (const member of this.#members) {
      if (!retries.has(member)) continue;
      this.#retriedMembers.add(member);
      this.#dirtyMembers.add(member);
      member.allowRetry();
    }
    if (retries.size > 0) this.#requestPass();
  }

  #scheduleRetry(): void {
    this.#settings.onSettled();
    clearTimeout(this.#retryTimer);
    this.#retryAtMs = undefined;
    if (this.#closed.signal.aborted) return;
    const failed = [...this.#members].filter((member) => member.failed || member.isUsingFallback);
    if (failed.length === 0 && !this.#reloader.failed) {
      this.#backoff.reset();
      return;
    }
    const heldUntilMs = failed.some((member) => member.failedBeforeReload) ? undefined : this.#reloader.heldUntilMs;
    const pauseMs = Math.max(this.#backoff.next(), (heldUntilMs ?? 0) - Date.now());
    this.#retryAtMs = Date.now() + pauseMs;
    this.#retryTimer = setTimeout(() => {
      for (const member of failed) this.#dirtyMembers.add(member);
      this.#requestPass();
    }, pauseMs);
  }

  async #runPass(patienceMs: number): Promise<void> {
    clearTimeout(this.#timer);
    this.#deadlineMs = undefined;
    // Apply live changes for members that finished after the last pass, before their files change again.
    await this.#reloader.changeLive();
    const readingMs = this.#settings.timing.unconfirmedReloadWaitMs - this.#reloader.sinceUnconfirmedMs;
    if (readingMs > 0 && [...this.#dirtyMembers].some((member) => member.checksInPlace)) {
      await sleep(readingMs, this.#closed.signal);
      if (this.#closed.signal.aborted) this.#dirtyMembers.clear();
    }
    this.#isAwaitingMembers = true;
    const members = this.#takeDirtyMembers();
    const rendered = members.length === 0 ? [] : await this.#render(members);
    for (const member of rendered) this.#start(member);
    const all = Promise.all(this.#pendingApplies.values());
    if (patienceMs === Number.POSITIVE_INFINITY) await all;
    else if (this.#pendingApplies.size > 0) await withTimeout(all, patienceMs);
    // A top-level check runs on the files in place, so a reload for another member would load them unchecked.
    for (const [member, work] of this.#pendingApplies) if (member.checksInPlace) await work;
    this.#isAwaitingMembers = false;
    this.#reloading = this.#reloader.reload().finally(() => (this.#reloading = undefined));
    await this.#reloading;
    for (const member of this.#members)
      if (!this.#pendingApplies.has(member)) member.pacing?.handleSettled(member.crash !== undefined);
  }

  /** Returns the changed members that this pass can update, and leaves the others for a later pass. */
  #takeDirtyMembers(): ResourceSet[] {
    const members: ResourceSet[] = [];
    for (const member of this.#dirtyMembers) {
      const awaitsRetries = this.#retriedMembers.size > 0 && !this.#retriedMembers.has(member);
      if (awaitsRetries || (this.#lateMembers.has(member) && member.dueFiles.length > 0)) {
        this.#needsAnotherPass = true;
        continue;
      }
      this.#dirtyMembers.delete(member);
      if (this.#pendingApplies.has(member)) this.#postponedMembers.add(member);
      else members.push(member);
    }
    this.#lateMembers.clear();
    this.#retriedMembers.clear();
    return members;
  }

  /** Renders the members at a single revision. Returns the members that were rendered. */
  async #render(members: readonly ResourceSet[]): Promise<ResourceSet[]> {
    // A value may arrive right after its decryption key, and a release rejected for a missing key is not retried.
    if (this.#settings.keyFile !== undefined) await this.#settings.keyFile.refresh();
    const loaded = await Promise.all(members.map((member) => member.load()));
    const ready = members.filter((_member, index) => loaded[index]);
    const listScopes = () => ready.flatMap((member) => [...member.scopes, ...member.singleKeys]);
    const inferringRuns = ready.flatMap((member) => member.inferringRuns);
    const { mirror, index, catalog, discovery } = this.#settings;
    let rendered: ResourceSet[] = [];
    const renderAll = () =>
      mirror.snapshot(listScopes(), this.#closed.signal, (tree, revision) => {
        rendered = ready.filter((member) => this.#members.has(member));
        for (const member of rendered) {
          // Changes from here on need another render.
          this.#dirtyMembers.delete(member);
          member.render(tree, revision, index);
        }
      });
    try {
      await renderAll();
      // DNS results and services can lead to more lookups. Re-render all members so that they reflect the same
      // revision.
      for (let round = 0; rendered.some((member) => member.lacksNames); round++) {
        if (round === LOOKUP_ROUNDS_MAX)
          throw new Error(`too many chained DNS or service lookups in the template; the limit is ${LOOKUP_ROUNDS_MAX}`);
        await Promise.all(rendered.map((member) => member.resolveNames()));
        for (const run of inferringRuns) await discovery.discover(run, this.#closed.signal);
        if (rendered.some((member) => member.lacksServices)) await catalog?.load(this.#closed.signal);
        await renderAll();
      }
    } catch (error) {
      if (this.#closed.signal.aborted) return [];
      for (const member of ready) member.fail(error);
    }
    discovery.settle(inferringRuns);
    return rendered;
  }

  #start(member: ResourceSet): void {
    const applied = member.apply(this.#settings.applySlots, () => this.#reloading);
    const work = applied.finally(() => {
      this.#pendingApplies.delete(member);
      const postponed = this.#postponedMembers.delete(member);
      if (postponed) this.#dirtyMembers.add(member);
      // The pass has already reloaded without this member, so it needs another one.
      const needsPass = member.dueFiles.length > 0 || member.pacing !== undefined;
      const isLate = !this.#isAwaitingMembers && this.#members.has(member) && needsPass;
      if (isLate) this.#lateMembers.add(member);
      if (postponed || isLate) this.#requestPass();
      else if (this.#running === undefined) this.#scheduleRetry();
    });
    this.#pendingApplies.set(member, work);
  }
}

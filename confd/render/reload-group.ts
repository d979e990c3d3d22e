/**
 * Schedules the renders of the resources that share a reload; a resource without one gets its own group. Each pass
 * renders all changed members at a single revision, and offers the output to reload-driver.ts. Groups run independently.
 */
import { Backoff } from '../../lib/async/wait.ts';
import type { ReloadAction } from '../reload/reload-action.ts';
import { ReloadedService, type ServiceSettings } from '../reload/service.ts';
import type { ChildExit } from '../reload/supervised-child.ts';
import type { Resource } from '../resources/template-resource.ts';
import type { TemplateCache } from '../templates/template-cache.ts';
import type { AcceptedTemplates } from './accepted-templates.ts';
import { DefaultPacing } from './default-pacing.ts';
import type { KeyDiscovery } from './key-discovery.ts';
import type { PacingHost } from './pacing.ts';
import { ReloadDriver } from './reload-driver.ts';
import { ResourceSet, type ResourceSetSettings } from './resource-set.ts';
import type { KeyReaderIndex } from './unit-types.ts';

export interface ReloadTiming {
  /** A pass starts after `waitMinMs` without a change, but no later than `waitMaxMs` after the first change. */
  waitMinMs: number;
  waitMaxMs: number;
  /** Whether a key change after `waitMinMs` of quiet skips the wait, unless its resource needs batching. */
  leadingEdge: boolean;
  /** The fast backoff, for failed renders, checks and reloads. */
  retryMinMs: number;
  retryMaxMs: number;
  /** This and the next are explained in reload/machine.ts. */
  slowCheckWaitMs: number;
  unconfirmedReloadWaitMs: number;
}

export const DEFAULT_TIMING: ReloadTiming = {
  waitMinMs: 20,
  waitMaxMs: 200,
  leadingEdge: true,
  retryMinMs: 1_000,
  retryMaxMs: 30_000,
  slowCheckWaitMs: 1_000,
  unconfirmedReloadWaitMs: 2_000,
};

export interface GroupSettings extends ResourceSetSettings, ServiceSettings {
  index: KeyReaderIndex;
  discovery: KeyDiscovery;
  timing: ReloadTiming;
  /** Called when the child process for these resources exits unexpectedly. */
  onCrash(members: ReadonlySet<ResourceSet>, exit: ChildExit): void;
}

/** Maximum number of re-renders triggered by newly discovered DNS names or services. */
const LOOKUP_ROUNDS_MAX = 10;
const NO_RETRIES = { minMs: Number.POSITIVE_INFINITY, maxMs: Number.POSITIVE_INFINITY };
const PAUSE_FACTOR = { min: 2, spread: 4 };
const CLOCK_OFFSET_MS_MAX = 1_000;

export class ReloadGroup {
  readonly #settings: GroupSettings;
  /** Undefined if nothing is reloaded. */
  readonly #service: ReloadedService | undefined;
  readonly #driver: ReloadDriver;
  readonly #defaultPacing: DefaultPacing;
  readonly #members = new Set<ResourceSet>();
  readonly #dirtyMembers = new Set<ResourceSet>();
  readonly #closed = new AbortController();
  readonly #backoff: Backoff;
  #timer: NodeJS.Timeout | undefined;
  #deadlineMs: number | undefined;
  #changedMs = Number.NEGATIVE_INFINITY;
  /** The next render of the members that have failed. */
  #retry: { readonly timer: NodeJS.Timeout; readonly atMs: number } | undefined;
  #running: Promise<void> | undefined;
  #needsAnotherPass = false;

  constructor(action: ReloadAction | undefined, settings: GroupSettings) {
    const { timing, noop, syncOnly, isOneTime } = settings;
    this.#settings = settings;
    this.#backoff = new Backoff(timing.retryMinMs, timing.retryMaxMs);
    if (action !== undefined && !noop && !syncOnly && !(isOneTime && action.kind === 'child')) {
      this.#service = new ReloadedService(action, settings, {
        onCrash: (exit) => settings.onCrash(this.#driver.suspects, exit),
        onRecovery: () => {
          for (const member of this.#members) member.recordRecovery();
          settings.onSettled();
        },
        mayRestart: () => this.#driver.areFilesStable && ![...this.#members].some(({ isSwitching }) => isSwitching),
      });
    }
    const jitter = Math.random();
    const policy = {
      fastBackoff: isOneTime ? NO_RETRIES : { minMs: timing.retryMinMs, maxMs: timing.retryMaxMs },
      rollbackJitterMs: 1_000 * Math.floor((jitter * timing.retryMaxMs) / 1_000),
      pauseFactor: isOneTime ? 0 : PAUSE_FACTOR.min + jitter * PAUSE_FACTOR.spread,
      samplePosition: jitter,
      retriesAtStart: isOneTime,
      slowCheckWaitMs: isOneTime ? Number.POSITIVE_INFINITY : timing.slowCheckWaitMs,
      unconfirmedReloadWaitMs: timing.unconfirmedReloadWaitMs,
      canReload: this.#service !== undefined,
    };
    const group = {
      members: this.#members,
      render: (member: ResourceSet) => this.runNow([member]),
      onProgress: () => this.#handleProgress(),
    };
    this.#driver = new ReloadDriver(this.#service, group, policy);
    const host = this.#createHost(() => this.#defaultPacing.sets);
    this.#defaultPacing = new DefaultPacing(this.#members, settings, host);
  }

  get size(): number {
    return this.#members.size;
  }

  /** Whether the member has no change in progress. A retry may still be pending after a failure. */
  isSettled(member: ResourceSet): boolean {
    return this.#running === undefined && !this.#dirtyMembers.has(member) && member.isSettled;
  }

  /** The time of the member's next retry, in Unix milliseconds. */
  findRetryMs({ retryMs }: ResourceSet): number | undefined {
    if (retryMs === undefined) return this.#retry?.atMs;
    if (!Number.isFinite(retryMs)) return undefined;
    // The measured offset would change the published time with every call, so it is used only after a clock step.
    const offsetMs = Date.now() - performance.now();
    const isOnTime = Math.abs(offsetMs - performance.timeOrigin) < CLOCK_OFFSET_MS_MAX;
    return Math.floor(retryMs + (isOnTime ? performance.timeOrigin : offsetMs));
  }

  add(resource: Resource, templates: TemplateCache, accepted: AcceptedTemplates): ResourceSet {
    const host = this.#createHost(() => [member]);
    const member: ResourceSet = new ResourceSet(resource, templates, accepted, this.#settings, host);
    this.#members.add(member);
    return member;
  }

  #createHost(listPaced: () => readonly ResourceSet[]): PacingHost {
    return {
      onTarget: () => this.#offer(listPaced()),
      hasReloadedSince: (sinceMs) => this.#driver.hasReloadedSince(sinceMs),
      isOtherInstalling: (own) => [...this.#members].some(({ pacing }) => pacing !== own && pacing?.isInstalling),
      isServiceStarted: () => this.#service?.isStarted ?? true,
    };
  }

  async remove(member: ResourceSet): Promise<void> {
    this.#members.delete(member);
    this.#dirtyMembers.delete(member);
    member.leave(this.#settings.index);
    member.retire();
    await (member.sharedPacing === undefined ? member.pacing?.close() : this.#defaultPacing.end());
    // Whether a program takes turns by default depends on all of its resources.
    for (const other of this.#members) if (other.mayPaceByDefault) this.schedule(other);
  }

  /** Hands the files in `dests` over from removed members to new resources. The removed members finish all others. */
  handOver(dests: ReadonlySet<string>): Promise<void> {
    return this.#driver.handOver(dests);
  }

  /** Called when one of a member's keys or services changes. Starts or schedules a pass. */
  onKeysChanged(member: ResourceSet): void {
    // The single pass loads keys itself, which must not start a second one beside it.
    if (this.#settings.isOneTime) return;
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

  /** Runs one complete pass over all members, without retries. Does not start a child process. */
  async once(): Promise<void> {
    this.runNow();
    await this.#running;
    await this.#driver.whenIdle();
  }

  /**
   * Aborts all checks and stops scheduling passes. Waits for any running or pending reload, then stops the child
   * process unless `leaveChild` is set.
   */
  async close(leaveChild = false): Promise<void> {
    this.#closed.abort();
    clearTimeout(this.#timer);
    clearTimeout(this.#retry?.timer);
    for (const member of this.#members) member.retire();
    await Promise.all([this.#running, this.#driver.close()]);
    await Promise.all([
      this.#service?.close(leaveChild),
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
      const members = [...new Set([...this.#dirtyMembers, ...this.#defaultPacing.sets])];
      this.#dirtyMembers.clear();
      await this.#render(members);
      if (await this.#defaultPacing.update(this.#closed.signal)) {
        this.runNow();
        continue;
      }
      const paced = this.#defaultPacing.sets;
      await Promise.all(members.map((member) => member.prepareOffers()));
      // The removal of a resource interrupts the turns of the others until their next pass.
      this.#offer(members.filter((member) => member.pacing !== undefined || !paced.includes(member)));
      // Steady changes can keep this loop running indefinitely.
      if (this.#needsAnotherPass) this.#settings.onSettled();
    } while (this.#needsAnotherPass && !this.#closed.signal.aborted);
    // Cleared in the same tick as the last check of #needsAnotherPass, so that no pass request is lost.
    this.#running = undefined;
    if (this.#driver.isIdle || [...this.#members].some(({ failed }) => failed)) this.#handleProgress();
  }

  #offer(members: readonly ResourceSet[]): void {
    if (this.#closed.signal.aborted) return;
    this.#driver.offer(members.flatMap((member) => (this.#members.has(member) ? member.takeOffers() : [])));
  }

  #handleProgress(): void {
    const members = [...this.#members];
    if (!this.#closed.signal.aborted && !this.#settings.isOneTime) {
      this.#scheduleRetry(members);
      const queued = members.find(({ pacing, sharedPacing, failed }) => pacing?.isQueued && !sharedPacing && !failed);
      if (queued !== undefined && !members.some(({ pacing }) => pacing?.isInstalling))
        queueMicrotask(() => this.#offer([queued]));
      const isReady = this.#service?.isStarted === false && members.length > 0 && this.#running === undefined;
      if (isReady && members.every(({ hasFiles }) => hasFiles)) this.#driver.startChild();
    }
    this.#settings.onSettled();
  }

  /** A render can also depend on DNS, the store's availability and a proxy's include files, which send no events. */
  #scheduleRetry(members: readonly ResourceSet[]): void {
    const hasFailed = ({ failed, isUsingFallback }: ResourceSet): boolean => failed || isUsingFallback;
    if (!members.some(hasFailed)) {
      clearTimeout(this.#retry?.timer);
      this.#retry = undefined;
      this.#backoff.reset();
    } else if (this.#retry === undefined) {
      const pauseMs = this.#backoff.next();
      const timer = setTimeout(() => {
        this.#retry = undefined;
        for (const member of this.#members) if (hasFailed(member)) this.#dirtyMembers.add(member);
        this.#requestPass();
      }, pauseMs);
      this.#retry = { timer, atMs: Date.now() + pauseMs };
    }
  }

  /** Renders the members at a single revision. */
  async #render(members: readonly ResourceSet[]): Promise<void> {
    if (members.length === 0) return;
    // A value may arrive right after its decryption key, and a release rejected for a missing key is not retried.
    if (this.#settings.keyFile !== undefined) await this.#settings.keyFile.refresh();
    const loaded = await Promise.all(members.map((member) => member.load()));
    const unfinished = (await Promise.all(members.map((member) => member.recover()))).flat();
    this.#driver.offer(unfinished.filter(({ owner }) => this.#members.has(owner)));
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
        if (this.#defaultPacing.sets.every((member) => rendered.includes(member))) this.#defaultPacing.offer(revision);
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
      if (this.#closed.signal.aborted) return;
      for (const member of ready) member.fail(error);
    }
    discovery.settle(inferringRuns);
  }
}

/** Polls all of a canary's health signals until it passes or fails. */
import { ProgressReader } from '../../../client/rollout/progress-reader.ts';
import { isTransient } from '../../../core/errors.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { runCommand } from '../../../lib/process/command.ts';
import { loadCanaryChanges } from '../../../model/releases/assignment.ts';
import type { CanaryState } from '../../../model/releases/state.ts';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import { type CanaryFault, CanaryMonitor } from '../../../model/rollout-status/canary-monitor.ts';
import { listRows } from '../../../model/rollout-status/rows.ts';
import { readIfPermitted } from '../../../model/store.ts';
import { formatDisplayKey } from '../../changes/change-format.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { describePause } from '../rollouts/problems.ts';
import { CanaryLivenessTracker, ServiceHealth } from './canary-signals.ts';
import { UNCHANGED_CANARY } from './errors.ts';
import { openReader, openStore } from './releases.ts';
import { describeShortages } from './wait-output.ts';

const POLL_INTERVAL_MS = 500;
const CHECK_INTERVAL_MS = 10_000;
const CHECK_TIMEOUT_MS = 30_000;
const CHECK_OUTPUT_MAX = 200;

export interface WatchedCanary {
  readonly prefix: ByteString;
  readonly release: number;
  readonly canaries: readonly Subscriber[];
  readonly periodMs: number;
  readonly check: string | undefined;
  /** False disables health checks. */
  readonly service: string | false | undefined;
  /** Aborted when the canary's lease is lost. */
  readonly leaseLostSignal: AbortSignal;
  onProgress(healthyMs: number): void;
}

interface CanaryVerdict {
  readonly state: CanaryState;
  /** Undefined if the canaries stayed healthy for the whole period and are known to have been alive at its end. */
  readonly problem: string | undefined;
  /** Whether an instance has exited, restarted or become unhealthy. */
  readonly hasCrashed?: boolean;
}

export class CanaryWatch {
  readonly #context: Context;
  readonly #canary: WatchedCanary;
  readonly #monitor: CanaryMonitor;
  readonly #health: ServiceHealth;
  readonly #liveness: CanaryLivenessTracker;
  /** The latest report from each canary, by name. */
  readonly #subscribers: Map<string, Subscriber>;
  #changes: Awaited<ReturnType<typeof loadCanaryChanges>> | undefined;
  #canaryRevision: number | undefined;
  #unhealthyAtStart: ReadonlySet<string> | undefined;
  #lastCheck = { startMs: Number.NEGATIVE_INFINITY, endMs: Number.NEGATIVE_INFINITY };

  constructor(context: Context, canary: WatchedCanary) {
    this.#context = context;
    this.#canary = canary;
    this.#monitor = new CanaryMonitor(canary.release, canary.canaries, canary.periodMs);
    this.#health = new ServiceHealth(context, canary.service);
    this.#liveness = new CanaryLivenessTracker(context);
    this.#subscribers = new Map(canary.canaries.map((each) => [each.name, each]));
  }

  async waitForVerdict(): Promise<CanaryVerdict> {
    const { signal } = this.#context.call;
    for (;;) {
      const startMs = performance.now();
      const decision = await this.#poll(startMs).catch((error: unknown) => this.#handlePollError(error));
      if (decision !== undefined) return decision;
      const pollMs = performance.now() - Math.max(startMs, this.#lastCheck.endMs);
      await sleep(Math.min(Math.max(POLL_INTERVAL_MS, 2 * pollMs), CHECK_INTERVAL_MS), signal);
      signal.throwIfAborted();
    }
  }

  /** Time without observations does not count as healthy. */
  #handlePollError(error: unknown): undefined {
    if (!isTransient(error)) throw error;
    const { leaseLostSignal, release } = this.#canary;
    if (leaseLostSignal.aborted) {
      throw new CommandError(
        `lost contact with the cluster, so the canary for release ${release} ends when its lease expires`,
      );
    }
    this.#context.warnOnce('Warning: the cluster is unreachable; the period starts over when it responds');
    this.#monitor.restartPeriod();
    return undefined;
  }

  async #poll(startMs: number): Promise<CanaryVerdict | undefined> {
    const { prefix, release, periodMs, check, onProgress } = this.#canary;
    const reader = openReader(this.#context);
    const state = await reader.readState(prefix);
    this.#canaryRevision ??= state.canaryRevision;
    if (state.kind !== 'canary' || state.canary.release !== release || state.canaryRevision !== this.#canaryRevision) {
      throw new CommandError(`another client promoted, aborted or changed the canary for release ${release}`);
    }
    const hotfix = await this.#findHotfix();
    if (hotfix !== undefined)
      return { state, problem: `${formatDisplayKey(hotfix)} was changed during the canary, which hides its new value` };
    const subscribers = await reader.readSubscribers(state);
    for (const subscriber of subscribers)
      if (this.#subscribers.has(subscriber.name)) this.#subscribers.set(subscriber.name, subscriber);
    const canaries = [...this.#subscribers.values()];
    const unhealthy = await this.#health.read(canaries);
    this.#unhealthyAtStart ??= new Set(unhealthy.keys());
    const { client, call } = this.#context;
    const progress = new ProgressReader(client, call);
    const groups = (await readIfPermitted(openStore(this.#context), progress.read(prefix))) ?? [];
    // Drift would hide whether an instance without turns is updated, and only that of the canary's keys matters.
    const rows = listRows({ stamps: await progress.readStamps(groups), hasDrift: false }, { subscribers, groups });
    const verdict = this.#monitor.observe(rows, unhealthy, performance.now());
    if (verdict.kind === 'unchanged') return { state, problem: UNCHANGED_CANARY };
    if (verdict.kind === 'failed') {
      const { kind, name } = verdict.fault;
      const isDown = kind === 'restarted' || kind === 'vanished' || kind === 'unhealthy';
      const hasCrashed = isDown && !this.#unhealthyAtStart.has(name);
      return { state, problem: describeFault(verdict.fault, release, unhealthy), hasCrashed };
    }
    for (const message of describeShortages(rows.filter(({ name }) => this.#subscribers.has(name))))
      this.#context.warnOnce(message);
    onProgress(verdict.kind === 'healthy' ? Math.min(performance.now() - verdict.sinceMs, periodMs) : 0);
    if (verdict.kind !== 'healthy') return undefined;

    const endMs = verdict.sinceMs + periodMs;
    const isOver = startMs >= endMs;
    const last = this.#lastCheck;
    if (check !== undefined && (startMs - last.endMs >= CHECK_INTERVAL_MS || (isOver && last.startMs < endMs))) {
      const problem = await runCheck(check, this.#context.call.signal);
      this.#lastCheck = { startMs, endMs: performance.now() };
      // Poll again even if the check passed, because the canaries may have failed while it ran.
      return problem === undefined ? undefined : { state, problem };
    }
    return isOver && (await this.#liveness.isAliveSince(canaries, endMs)) ? { state, problem: undefined } : undefined;
  }

  /**
   * Finds a key that was changed during the canary, so that the canaries are not running the release's value. An
   * unreadable release is ignored here because the instances reject it.
   */
  async #findHotfix(): Promise<ByteString | undefined> {
    const store = openStore(this.#context);
    this.#changes ??= await loadCanaryChanges(store, this.#canary.prefix, this.#canary.release);
    const changes = 'why' in this.#changes ? [] : [...this.#changes];
    const { entries } = await store.get(changes.map(([key]) => key));
    return changes.find(([, { before, value }], index) => ![before, value].includes(entries[index]?.value))?.[0];
  }
}

async function runCheck(command: string, signal: AbortSignal): Promise<string | undefined> {
  const { ok, outcome, output } = await runCommand(command, CHECK_TIMEOUT_MS, signal);
  signal.throwIfAborted();
  const tail = output.trim().slice(-CHECK_OUTPUT_MAX);
  return ok ? undefined : `the --check command failed: ${outcome}${tail === '' ? '' : `: ${tail}`}`;
}

function describeFault(fault: CanaryFault, release: number, unhealthy: ReadonlyMap<string, string>): string {
  const { name } = fault;
  switch (fault.kind) {
    case 'rejected':
      return `${name} rejected release ${release}: ${fault.why}`;
    case 'halted': {
      const { pause, instance, reason } = fault.halt;
      return `the rollout of release ${release} halted: ${pause ? describePause(pause) : `${instance} ${reason}`}`;
    }
    case 'restarted':
      return `${name} restarted while running release ${release}`;
    case 'vanished':
      return `${name} exited or became unreachable during the canary for release ${release}`;
    case 'unhealthy':
      return unhealthy.has(name)
        ? `${unhealthy.get(name)} failed its health check while ${name} ran release ${release}`
        : `${name} is unhealthy with release ${release}`;
    case 'not-applied':
      return `${name} did not apply release ${release} in time`;
  }
}

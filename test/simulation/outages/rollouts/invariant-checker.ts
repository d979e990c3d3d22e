/**
 * Checks the four invariants in docs/reference/rollout-rules.md. It replays every revision of the group's record, and
 * compares it with what the applications really run.
 */
import { formatCanaryKey, formatConfigurationKey, formatPauseKey } from '../../../../model/releases/key-layout.ts';
import { formatTrack, type RolloutVersion } from '../../../../model/rollouts/change.ts';
import { formatResumeKey } from '../../../../model/rollouts/controls.ts';
import { QUICK_HEALTHY_MS, type RolloutPolicy, SUSTAINED_MS } from '../../../../model/rollouts/policy.ts';
import {
  formatGroupPrefix,
  parseHalt,
  parseTurn,
  parseVersions,
  SECTIONS,
} from '../../../../model/rollouts/records.ts';
import { nowMs } from '../platform/scheduler.ts';
import type { Store } from '../system/store.ts';
import { checkLater } from './check-later.ts';
import { GROUP, type Instance, isGood, PREFIX } from './instance.ts';
import { KEY, type Operator } from './operator.ts';

const GROUP_PREFIX = formatGroupPrefix({ prefix: PREFIX, group: GROUP });
const INPUT_KEYS = [KEY, `${PREFIX}extra`];
const OPERATOR_KEYS = [formatResumeKey, formatPauseKey, formatCanaryKey, formatConfigurationKey].map((format) =>
  format(PREFIX),
);

interface Track {
  readonly versionsKey: string;
  readonly haltKey: string;
  stable?: RolloutVersion | undefined;
  candidate?: RolloutVersion | undefined;
  /** The revision of the version that is halted. */
  haltedRevision?: number | undefined;
}

export class InvariantChecker {
  readonly #store: Store;
  readonly #operator: Operator;
  readonly #policy: RolloutPolicy;
  readonly #tracks: readonly [base: Track, canary: Track];
  #revision = 0;
  /** The live value from each revision on, and when the inputs or an operator's keys last changed. */
  #history: { readonly revision: number; readonly value: string }[] = [];
  #inputs = '';
  #changedRevision = 0;
  #compactedRevision = 0;
  /** Counts the resumes and restores, by which an operator overrules the turns in progress. */
  #overrides = 0;
  #resumption: string | undefined;
  readonly #revisions = new Map<string, number>();
  readonly #passedValues = new Set<string>();
  readonly #runs = new Map<Instance, { value: string; version: string; isExempt: boolean; servedMs?: number }>();
  /** The `stable` that could not be read when the instance started. */
  readonly #withoutStable = new Map<Instance, string | undefined>();
  readonly #strandedSinceMs = new Map<Instance, number>();

  constructor(store: Store, operator: Operator, policy: RolloutPolicy, ranges: readonly string[]) {
    this.#store = store;
    this.#operator = operator;
    this.#policy = policy;
    const toTrack = (isCanary: boolean): Track => ({
      versionsKey: GROUP_PREFIX + SECTIONS.versions + formatTrack(ranges, isCanary),
      haltKey: GROUP_PREFIX + SECTIONS.halts + formatTrack(ranges, isCanary),
    });
    this.#tracks = [toTrack(false), toTrack(true)];
  }

  /** Whether `stable` exists, and the history still has it. */
  get isStableReadable(): boolean {
    const { stable } = this.#tracks[0];
    return stable !== undefined && stable.revision >= this.#compactedRevision;
  }

  get stableValue(): string | undefined {
    return this.#findValue(this.#tracks[0].stable);
  }

  noteCompaction(revision: number): void {
    this.#replay();
    this.#compactedRevision = revision;
  }

  /** Must be called once the restored store is running. */
  noteRestore(revision: number, isCompacted: boolean): void {
    this.#history = this.#history.filter((entry) => entry.revision <= revision);
    this.#compactedRevision = isCompacted ? this.#store.revision : Math.min(this.#compactedRevision, revision);
    this.#overrides++;
    this.#revision = this.#store.revision;
    this.#read(this.#revision, false);
  }

  /** Invariant 1: a version that no instance has passed with runs on at most one instance, and only within a turn. */
  onStart(instance: Instance, isFirst: boolean, isConnected: boolean): void {
    this.#replay();
    const { name } = instance;
    const value = instance.value!;
    const [base, canary] = this.#tracks;
    const { candidate } = value === this.#findValue(base.candidate) || !canary.candidate ? base : canary;
    const isForced = this.#operator.waivedValues.has(value);
    if (isFirst) this.#withoutStable.set(instance, this.isStableReadable ? undefined : base.stable?.id);
    const isExempt = isForced || base.stable === undefined || this.#withoutStable.get(instance) === base.stable.id;
    const earlier = this.#runs.get(instance);
    const isRetry = !isFirst && earlier?.value === value;
    const run = isRetry ? earlier : { value, version: `${candidate?.id} ${this.#overrides}`, isExempt };
    this.#runs.set(instance, run);
    if (run.isExempt || this.#passedValues.has(value)) return;
    const hasTurn = this.#store.list(GROUP_PREFIX + SECTIONS.turns).some((text) => parseTurn(text)?.instance === name);
    checkLater(hasTurn || !isConnected, 'outside-turn', () => `${name} starts the unproven ${value} without a turn`);
    for (const [other, { version, ...rival }] of this.#runs) {
      const isRival = other !== instance && other.value === value && version === run.version && !rival.isExempt;
      checkLater(!isRival, 'one-instance', () => `${name} and ${other.name} both run the unproven ${value}`);
    }
  }

  /** `isConnected` tells whether an instance has been able to read and write the record for some time. */
  observe(instances: readonly Instance[], isConnected: (instance: Instance) => boolean): void {
    const now = nowMs();
    for (const [{ value, servingSinceMs }, run] of this.#runs) {
      if (value !== run.value || servingSinceMs === undefined) continue;
      run.servedMs ??= servingSinceMs;
      if (isGood(value) && now - run.servedMs >= this.#policy.minHealthyMs - QUICK_HEALTHY_MS)
        this.#passedValues.add(value);
    }
    if (!this.#store.isServing) return;
    this.#replay();
    for (const instance of instances) this.#checkHalt(instance, isConnected(instance));
  }

  /** Invariant 3: during a halt, no unhealthy instance stays on the candidate. */
  #checkHalt(instance: Instance, isConnected: boolean): void {
    const { name, value, servingSinceMs, healthLagMs } = instance;
    const { stable, candidate, haltedRevision } = this.#tracks[0];
    const isOnCandidate =
      value !== undefined && value === this.#findValue(candidate) && value !== this.#findValue(stable);
    const isStranded = haltedRevision !== undefined && isOnCandidate && servingSinceMs === undefined;
    if (!isStranded || !isConnected || this.#runs.get(instance)!.isExempt) {
      this.#strandedSinceMs.delete(instance);
      return;
    }
    // A renderer first completes its reload.
    const limitMs = (healthLagMs > 0 ? 2 : 1) * this.#policy.healthyDeadlineMs + SUSTAINED_MS + healthLagMs;
    const sinceMs = this.#strandedSinceMs.getOrInsert(instance, nowMs());
    checkLater(nowMs() - sinceMs <= limitMs, 'stranded', () => `${name} stays unhealthy on the halted ${value}`);
  }

  #replay(): void {
    while (this.#revision < this.#store.revision) this.#read(++this.#revision, true);
  }

  #read(revision: number, isChecked: boolean): void {
    const get = (key: string): string | undefined => this.#store.get(key, revision);
    const inputs = JSON.stringify([...INPUT_KEYS, ...OPERATOR_KEYS].map(get));
    if (inputs !== this.#inputs) {
      this.#history.push({ revision, value: get(KEY)! });
      this.#changedRevision = revision;
    }
    this.#inputs = inputs;
    if (get(OPERATOR_KEYS[0]!) !== this.#resumption) this.#overrides++;
    this.#resumption = get(OPERATOR_KEYS[0]!);
    for (const track of this.#tracks) {
      const stored = parseVersions(get(track.versionsKey) ?? '');
      const [stable, candidate] = [stored.stable, stored.candidate].map((version) => this.#date(version, revision));
      const isHalted = parseHalt(get(track.haltKey) ?? '') !== undefined;
      if (isChecked) this.#checkChange(track, stable, isHalted);
      const haltedRevision = isHalted ? ((candidate ?? stable)?.revision ?? 0) : undefined;
      Object.assign(track, { stable, candidate, haltedRevision });
    }
  }

  /** An instance that has read its keys before a restore can propose a revision that the store has not reached. */
  #date(version: RolloutVersion | undefined, revision: number): RolloutVersion | undefined {
    return (
      version && { ...version, revision: this.#revisions.getOrInsert(version.id, Math.min(version.revision, revision)) }
    );
  }

  #checkChange({ stable: before, haltedRevision }: Track, stable: RolloutVersion | undefined, isHalted: boolean): void {
    // Invariant 2: `stable` is never deleted, and only a proven version replaces it.
    const value = this.#findValue(stable);
    const isKept = before === undefined || before.id === stable?.id || this.#passedValues.has(value ?? '');
    checkLater(isKept, 'stable', () => `the unproven ${value} replaces ${this.#findValue(before)} as stable`);
    // Invariant 4: only a different output or an operator ends a halt.
    const isEnded = haltedRevision !== undefined && !isHalted;
    checkLater(!isEnded || this.#changedRevision > haltedRevision, 'halt-ends', () => 'a halt ends without a change');
  }

  #findValue(version: RolloutVersion | undefined): string | undefined {
    return version && this.#history.findLast(({ revision }) => revision <= version.revision)?.value;
  }
}

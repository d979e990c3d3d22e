/**
 * Connects a resource with `max_parallel` to its group's rollout. Each render only offers its files to the rollout,
 * whose target is the only candidate that the reload state machine gets.
 */
import { createHash } from 'node:crypto';
import type { EtcdClient } from '../../client/kv/api.ts';
import type { Offer, Origin } from '../../client/rollout/offer.ts';
import { Rollout } from '../../client/rollout/rollout.ts';
import { sleep } from '../../lib/async/wait.ts';
import type { Logger } from '../../lib/log/log.ts';
import { runCommand } from '../../lib/process/command.ts';
import type { RolloutVersion } from '../../model/rollouts/change.ts';
import { hasTurn, isSteady } from '../../model/rollouts/instance.ts';
import { STARTUP_MS } from '../../model/rollouts/policy.ts';
import type { MemberState } from '../../model/rollouts/records.ts';
import type { Failure } from '../events.ts';
import type { KeySource } from '../keys/key-source.ts';
import { inScope } from '../keys/scope.ts';
import { isProcessRunning } from '../reload/reload-action.ts';
import type { SetStatus } from '../reload/set-status.ts';
import type { Resource } from '../resources/template-resource.ts';
import { type Files, identifyFiles } from './output.ts';
import { readFiles, renderVersion } from './paced-files.ts';
import { listAlternatives, type RenderUnit } from './render-unit.ts';
import { readOutputs, saveOutputs } from './saved-outputs.ts';
import type { SavedRecords } from './saved-records.ts';
import type { UnitSettings } from './unit-types.ts';

const PROBE_INTERVAL_MS = 2_000;
/** Consecutive probe failures before the service is considered unhealthy. */
const PROBE_FAILURE_THRESHOLD = 2;
/** How long a service that was down keeps files that it cannot reload, because it may need them in order to start. */
const START_GRACE_MS = 30_000;

export interface RolloutStore {
  readonly client: EtcdClient;
  readonly node: string;
}

export interface PacingSettings extends UnitSettings {
  mirror: KeySource;
  /** Undefined if rollouts are unavailable. */
  rolloutStore: RolloutStore | undefined;
  /** Called when the status of a resource may have changed. */
  onSettled(): void;
}

/** Callbacks provided by the resource's reload group. */
export interface PacingHost {
  /** Called when the rollout has a new target. */
  onTarget(): void;
  /** Whether a reload or rollback of the service has been in progress since this time. */
  hasReloadedSince(sinceMs: number): boolean;
  /** Whether another rollout is changing the service's files. */
  isOtherInstalling(pacing: Pacing): boolean;
  /** False until the renderer has started the service. */
  isServiceStarted(): boolean;
}

interface Content {
  readonly files: Files;
  readonly releases: Origin['releases'];
}

const STAGE_REASONS: Partial<Record<Failure['stage'], string>> = {
  check: 'failed its check_cmd',
  reload: 'failed its reload or probe_cmd',
};

export class Pacing {
  readonly #resource: Resource;
  readonly #units: readonly RenderUnit[];
  readonly #records: SavedRecords;
  readonly #settings: PacingSettings;
  readonly #host: PacingHost;
  readonly #log: Logger;
  readonly #prefixes: readonly string[];
  readonly #rollout: Rollout<Content>;
  readonly #closed = new AbortController();
  #latestOffer: Offer<Content> | undefined;
  #isStarted = false;
  #isFrozen = false;
  /** When the target was first offered to the reload state machine. */
  #admittedMs: number | undefined;
  /** The ID of the files that were last admitted, or found on disk. */
  #installedId: string | undefined;
  /** Why the latest values failed. The message can quote them, so rollout records include only the stage. */
  #failureCause: Failure | undefined;
  /** Whether the service has loaded the admitted files. */
  #isLoaded = false;
  #unjudgedFailures = 0;
  #savedKey: string | undefined;
  #probeLoop: Promise<void> | undefined;
  /** Whether the running probe loop has a result, and its last one was a success. */
  #isProbePassing = false;
  /** Whether a probe has started since the last success. */
  #isHealthInDoubt = false;
  /** When the rollout last asked whether the service is healthy. */
  #calledMs = Number.NEGATIVE_INFINITY;

  constructor(
    resource: Resource,
    units: readonly RenderUnit[],
    records: SavedRecords,
    settings: PacingSettings,
    host: PacingHost,
  ) {
    const { client, node } = settings.rolloutStore!;
    const scopes = resource.templates.flatMap((template) => template.scopes);
    this.#resource = resource;
    this.#units = units;
    this.#records = records;
    this.#settings = settings;
    this.#host = host;
    this.#log = settings.log;
    this.#prefixes = [...new Set(scopes.toReversed())].reverse().map((scope) => `${scope}/`);
    this.#rollout = new Rollout(client, {
      ...resource.rollout!,
      instance: node,
      prefixes: this.#prefixes,
      ranges: this.#prefixes.flatMap((prefix) => [prefix.slice(0, -1), prefix]),
      log: settings.log,
      logName: `the renderer on ${node}`,
      confirmHealth: () => this.#isHealthCurrent(),
      isHealthInDoubt: () => this.#isHealthInDoubt,
      onRestart: () => {
        this.#admittedMs = undefined;
        if (this.#isStarted) queueMicrotask(() => host.onTarget());
      },
      onChange: () => {
        this.#save();
        if (this.#isStarted) settings.onSettled();
      },
    });
  }

  get status(): MemberState | undefined {
    return this.#isStarted ? this.#rollout.status : undefined;
  }

  get isBlocked(): boolean {
    return this.#isStarted && this.#rollout.isBlocked;
  }

  /** Whether the service has been healthy with its files for `min_healthy`. */
  get isStable(): boolean {
    return this.#isStarted && isSteady(this.#rollout.state);
  }

  /** Whether the files on disk are deliberately kept behind the last render. */
  get isDeferring(): boolean {
    return this.#isStarted && this.#rollout.state.target.id !== this.#latestOffer?.id;
  }

  /** Whether the service has yet to load the rollout's target. */
  get isTargetDue(): boolean {
    return this.#isStarted && this.#rollout.state.startedMs === undefined && !this.#isWaitingToStart;
  }

  /** Whether the turn waits for another rollout of the service. In a shared reload, either could be blamed for the other. */
  get isQueued(): boolean {
    return this.isVerifying && this.#admittedMs === undefined && this.#rollout.state.trial?.wasHealthy === true;
  }

  get isInstalling(): boolean {
    return this.isTargetDue && !this.isQueued;
  }

  /** Whether the rollout has yet to decide if a failure calls for other files, or they have yet to be written. */
  get isSwitching(): boolean {
    const isOutdated = ({ writtenVersion }: RenderUnit, index: number): boolean =>
      writtenVersion !== this.#rollout.target.files[index]?.version;
    return this.#unjudgedFailures > 0 || (this.isInstalling && this.#units.some(isOutdated));
  }

  /** Whether the service is still being verified against the files on disk. */
  get isVerifying(): boolean {
    return this.#isStarted && this.#rollout.state.phase.kind === 'trying';
  }

  /** Whether this host's turn has yet to confirm its files, or to restore the previous ones. */
  get isTurnUndecided(): boolean {
    return this.#isStarted && hasTurn(this.#rollout.state) && (this.isVerifying || this.isTargetDue);
  }

  get #isWaitingToStart(): boolean {
    return this.#rollout.state.phase.kind === 'stopped';
  }

  /** Releases of the files on disk, while the service is using those files instead of the last render. */
  get deferredReleases(): Origin['releases'] | undefined {
    const isWaiting = this.isDeferring && !this.isVerifying && this.#rollout.state.health.kind === 'healthy';
    if (!isWaiting && this.failure === undefined) return undefined;
    // Preexisting files have no known release. Report 0, because a host that reports nothing is not listed at all.
    const releases = this.#rollout.state.health.kind === 'unhealthy' ? {} : this.#rollout.target.releases;
    return Object.fromEntries(Object.keys(this.#latestOffer!.payload.releases).map((key) => [key, releases[key] ?? 0]));
  }

  /** Set if the last render failed on this host. */
  get failure(): Failure | undefined {
    const failure = this.#isStarted ? this.#rollout.state.failure : undefined;
    if (failure === undefined || failure.values.id !== this.#latestOffer?.id) return undefined;
    const { stage = 'reload', message } = this.#failureCause ?? {};
    return { stage, message: `this host ${failure.reason}${message === undefined ? '' : `: ${message}`}` };
  }

  /** Whether a change to `key` affects the stamps, even if no template reads it. */
  covers(key: string): boolean {
    return this.#prefixes.some((prefix) => inScope(prefix.slice(0, -1), key));
  }

  /** Called after each render. `templateTexts` lets an edited template count as a newer change. */
  offer(revision: number, templateTexts: readonly string[]): void {
    const [files] = listAlternatives(this.#units);
    if (files === undefined) return;
    const assignments = (this.#settings.mirror.releases?.assignments ?? []).filter(({ prefix }) =>
      this.#prefixes.some((own) => own.startsWith(prefix) || prefix.startsWith(own)),
    );
    const canaries = assignments.filter(({ canary, canaryError }) => canary !== undefined && canaryError === undefined);
    const releases = Object.fromEntries(
      assignments.map((each) => [each.prefix, canaries.includes(each) ? each.canary! : each.stable]),
    );
    const local = createHash('sha256').update(JSON.stringify(templateTexts)).digest('hex').slice(0, 16);
    // A canary changes no keys, so the key revision does not cover the canary record.
    const latest =
      canaries.length === 0 ? revision : Math.max(revision, this.#settings.mirror.releases!.canaryRevision);
    const origin = { revision: latest, releases, local, canaries: canaries.map(({ prefix }) => prefix) };
    this.#latestOffer = { id: identifyFiles(files), payload: { files, releases }, origin };
    if (this.#isStarted && !this.#isFrozen) this.#rollout.offer(this.#latestOffer);
  }

  /** Holds back later changes, so that they cannot prolong a turn. */
  setFrozen(isFrozen: boolean): void {
    if (this.#isFrozen && !isFrozen && this.#isStarted) this.#rollout.offer(this.#latestOffer!);
    this.#isFrozen = isFrozen;
  }

  /** Joins the rollout after the first complete render. */
  async join(): Promise<void> {
    if (!this.#isStarted && this.#latestOffer !== undefined && !this.#closed.signal.aborted)
      await this.#start(this.#latestOffer);
  }

  /** Returns the files that may be written now, if any. */
  admit(): Files | undefined {
    if (!this.#isStarted || this.#isWaitingToStart) return undefined;
    if (this.isQueued && this.#host.isOtherInstalling(this)) return undefined;
    const { target, trial } = this.#rollout.state;
    if (this.isTargetDue && this.#admittedMs === undefined) {
      this.#admittedMs = performance.now();
      if (trial?.isRestart && target.id === this.#installedId) this.#units[0]!.file.mustReload = true;
      this.#installedId = target.id;
    }
    // Outside a turn, only manually modified files are repaired.
    const isRepair = !this.isDeferring && this.#units.every(({ output }) => output !== undefined);
    return this.isTargetDue || isRepair ? target.payload.files : undefined;
  }

  /**
   * `status` is that of the admitted files. `crash` is set if the child process has crashed since its last reload.
   * `hasReloaded` is false for a child that has started with unchanged files, and so without a probe.
   */
  handleProgress(status: SetStatus | undefined, crash: Failure | undefined, hasReloaded: boolean): void {
    if (!this.#isStarted || this.#isWaitingToStart) return;
    const { isTargetDue } = this;
    const failure = status?.kind === 'failed' ? status.failure : undefined;
    this.#isLoaded = status === undefined;
    if (isTargetDue && (this.#admittedMs === undefined || (status !== undefined && failure === undefined))) return;
    if (isTargetDue) this.#rollout.noteStarted();
    if (failure !== undefined && (isTargetDue || this.isVerifying)) {
      const wasDown =
        this.isVerifying && !this.#rollout.state.trial!.wasHealthy && this.#resource.reload.action?.kind !== 'child';
      const isEarly = performance.now() < this.#admittedMs! + START_GRACE_MS;
      if (!wasDown || !isEarly || failure.stage !== 'reload')
        this.recordFailure(
          STAGE_REASONS[failure.stage] ?? 'could not write its files',
          failure,
          failure.stage !== 'reload',
        );
    }
    // The child can exit before its files are committed, and its next start may be a long backoff away.
    else if (isTargetDue && crash !== undefined) this.recordFailure('exited', crash);
    if (status === undefined && crash === undefined) this.#confirmHealth(isTargetDue && hasReloaded);
  }

  recordFailure(reason: string, cause: Failure, isCrash = true): void {
    if (!this.#isStarted || this.#rollout.state.startedMs === undefined) return;
    if (!this.isDeferring) this.#failureCause = cause;
    this.#unjudgedFailures++;
    void this.#rollout.noteExit({ reason, isClean: false }, isCrash).finally(() => {
      this.#unjudgedFailures--;
      this.#startProbing(false);
    });
  }

  async close(): Promise<void> {
    this.#closed.abort();
    await Promise.all([this.#rollout.close(), this.#probeLoop]);
  }

  #save(): void {
    const { outlook } = this.#rollout.state;
    if (outlook === undefined) return;
    const key = [outlook.stable?.id, outlook.stableValues?.id, outlook.candidate?.id, outlook.newestId].join();
    if (key !== this.#savedKey) saveOutputs(this.#records, this.#resource.templates[0]!.dest, outlook);
    this.#savedKey = key;
  }

  async #start(newest: Offer<Content>): Promise<void> {
    const toOffer = (id: string, files: Files, releases = {}): Offer<Content> => ({
      id,
      payload: { files, releases },
      origin: undefined,
    });
    const onDisk = await readFiles(this.#units, newest.payload.files, this.#settings).catch(() => undefined);
    const saved = await readOutputs(this.#records, this.#resource.templates[0]!.dest, newest.payload.files);
    const kept = onDisk && toOffer(onDisk.id, onDisk.files);
    const isRunning = onDisk !== undefined && !onDisk.isReloadPending && this.#host.isServiceStarted();
    const recallStable = (version: RolloutVersion, hasCandidate: boolean): Offer<Content> | undefined => {
      const { id, files } = [saved.stable, saved.candidate].find((each) => each?.version === version.id) ?? {};
      const known = files ?? [newest, kept].find((offer) => offer?.id === id)?.payload.files;
      if (id !== undefined)
        return known && { ...toOffer(id, known, version.releases), origin: { ...version, canaries: [] } };
      // The files on disk are all that is left of earlier templates, and of earlier values in the other backends.
      const isFirstRun = !hasCandidate && (saved.stable ?? saved.candidate) === undefined;
      return isFirstRun || version.local !== newest.origin?.local ? kept : undefined;
    };
    this.#installedId = kept?.id;
    await this.#rollout.start(newest, {
      kept,
      isRunning,
      substitute: kept,
      recallStable,
      recallCandidateId: ({ id }) => (saved.candidate?.version === id ? saved.candidate.id : undefined),
      interpret: async (stored) => {
        const files = await renderVersion(this.#units, this.#latestOffer!.payload.files, stored, this.#settings);
        return files && toOffer(identifyFiles(files), files, stored.change.releases);
      },
    });
    this.#isStarted = true;
    if (!isRunning) return;
    this.#confirmHealth(false);
    if (this.isDeferring)
      this.#log.info({ resource: this.#resource.file }, "the files will be updated in this host's turn");
  }

  /** `isProbed` is true if the reload that just finished already ran the probe. */
  #confirmHealth(isProbed: boolean): void {
    const hasProbe = this.#resource.reload.probeCommand !== undefined;
    if (isProbed || !hasProbe) this.#rollout.noteHealth(true);
    this.#startProbing(isProbed);
  }

  #isHealthCurrent(): boolean {
    this.#calledMs = performance.now();
    this.#startProbing(false);
    return this.#probeLoop === undefined || this.#isProbePassing;
  }

  /** Another host relies on the service, or this host's own turn depends on whether it is serving. */
  #needsProbe(): boolean {
    return this.#rollout.isBlocked || performance.now() - this.#calledMs < STARTUP_MS;
  }

  #startProbing(isProbed: boolean): void {
    const { probeCommand, action } = this.#resource.reload;
    if ((probeCommand === undefined && action?.kind !== 'process') || this.#probeLoop !== undefined) return;
    this.#isProbePassing = false;
    this.#probeLoop = this.#probe(isProbed).finally(() => (this.#probeLoop = undefined));
  }

  /** Without `probe_cmd`, a service with a PID file is healthy while its process runs. */
  async #check(signal: AbortSignal): Promise<boolean> {
    const { probeCommand, probeTimeoutMs, action } = this.#resource.reload;
    if (probeCommand !== undefined) return (await runCommand(probeCommand, probeTimeoutMs, signal)).ok;
    return action?.kind === 'process' && isProcessRunning(action.pidFile);
  }

  /** Repeats the check until the service is steady and out of probation, and no rollout depends on it. */
  async #probe(isProbed: boolean): Promise<void> {
    const { signal } = this.#closed;
    const message = this.#resource.reload.probeCommand
      ? 'probe_cmd failed'
      : 'the process in reload_pid_file has exited';
    if (isProbed) await sleep(PROBE_INTERVAL_MS, signal);
    for (let failures = 0; !signal.aborted; await sleep(PROBE_INTERVAL_MS, signal)) {
      const { state } = this.#rollout;
      const { startedMs } = state;
      if (startedMs === undefined) continue;
      const isOnProbation = state.trial?.wasHealthy || performance.now() - startedMs < STARTUP_MS;
      if (isSteady(state) && !isOnProbation && !this.#needsProbe()) return;
      const probedMs = performance.now();
      this.#isHealthInDoubt = true;
      const ok = await this.#check(signal);
      if (signal.aborted || this.#rollout.state.startedMs !== startedMs) continue;
      // The service may be healthy with its previous files, and the next retry reloads it.
      if (ok && this.isVerifying && !this.#isLoaded) continue;
      this.#isProbePassing = ok;
      this.#isHealthInDoubt = !ok;
      // Another resource's reload can explain the failure.
      if (!ok && (this.#host.hasReloadedSince(probedMs) || this.#host.isOtherInstalling(this))) continue;
      failures = ok ? 0 : failures + 1;
      if (!ok && failures < PROBE_FAILURE_THRESHOLD) continue;
      if (!ok && !this.isDeferring) this.#failureCause = { stage: 'reload', message };
      this.#rollout.noteHealth(ok);
    }
  }
}

/**
 * Tracks a target's progress from render to the service that uses its file. This is a pure state machine with no side
 * effects. render-unit.ts reports file events, and reloader.ts reports service events.
 *
 *   waiting --want--> wanted --stage--> staged --write--> written --load--> loaded
 *                       ^                 |                 |
 *                       +------drop-------+              restore
 *                       |                                   v
 *                       +---------------fail------------ restored --load--> refused
 *
 * `want` returns to `wanted` from any phase. While one version is wanted or staged, the service may therefore still
 * need to load an earlier one. `reload` tracks that, and a marker file next to the target persists it across restarts
 * (target.ts).
 */

export type Phase =
  /** Not rendered yet. */
  | 'waiting'
  /** Rendered. The file on disk may still be a different version. */
  | 'wanted'
  /** Next to the target or already in place, but not all checks have passed yet. */
  | 'staged'
  /** On disk, waiting for the service to load it. */
  | 'written'
  /** On disk, and either in use or not requiring a reload. */
  | 'loaded'
  /** The service failed to load this version, and the previous file has been restored but not yet loaded. */
  | 'restored'
  /** The service works with the previous file, so this version is at fault. */
  | 'refused';

/** Whether the service needs to load the file on disk. `running` means that the reload has started. */
export type Reload = 'none' | 'due' | 'running';

export type ReloadEvent = 'want' | 'stage' | 'drop' | 'write' | 'match' | 'begin' | 'load' | 'fail' | 'restore';

interface Transition {
  /** The event applies only in these reload states. */
  readonly allowedStates?: readonly Reload[];
  /** Phases that are not listed are unchanged. */
  readonly phase: Readonly<Partial<Record<Phase, Phase>>>;
  readonly reload?: Reload;
}

/** Builds a transition from every phase in which a target can be changed or compared with the file on disk. */
const fromAny = <T extends Phase>(to: T) => ({ wanted: to, staged: to, written: to, loaded: to, refused: to });

const TRANSITIONS: Readonly<Record<ReloadEvent, Transition>> = {
  /** A render produced a new version. */
  want: { phase: { ...fromAny('wanted'), waiting: 'wanted' } },
  /** The version has passed its own check. */
  stage: { phase: fromAny('staged') },
  /** The version is dropped for now, for example because another file failed its check. */
  drop: { phase: { staged: 'wanted' } },
  /** The version is on disk, and the service needs to load it. */
  write: { phase: fromAny('written'), reload: 'due' },
  /** The version is on disk, and no reload is needed. */
  match: { phase: fromAny('loaded'), reload: 'none' },
  /** A reload starts. If the file is rewritten before it finishes, the new version needs another reload. */
  begin: { allowedStates: ['due'], phase: {}, reload: 'running' },
  /** The reload has succeeded. */
  load: { allowedStates: ['running'], phase: { written: 'loaded', restored: 'refused' }, reload: 'none' },
  /** The reload failed. If it also fails with the previous file, the version is not at fault and is retried. */
  fail: { allowedStates: ['running'], phase: { restored: 'wanted' }, reload: 'due' },
  /** The previous file has been restored after a failed reload. */
  restore: { allowedStates: ['due'], phase: { written: 'restored' } },
};

export class ReloadState {
  #phase: Phase = 'waiting';
  #reload: Reload = 'none';
  #version: string | undefined;

  get phase(): Phase {
    return this.#phase;
  }

  get reload(): Reload {
    return this.#reload;
  }

  /** Whether the service has yet to load the file on disk. */
  get isReloadDue(): boolean {
    return this.#reload !== 'none';
  }

  /** Whether the version is on disk. */
  get isWritten(): boolean {
    return this.#phase === 'written' || this.#phase === 'loaded';
  }

  /** The most recently rendered version, to which the phase refers. */
  get version(): string | undefined {
    return this.#version;
  }

  /** Records a newly rendered version. Does nothing if the version is unchanged. */
  want(version: string): void {
    if (version === this.#version) return;
    this.#version = version;
    this.step('want');
  }

  step(event: ReloadEvent): void {
    const { allowedStates, phase, reload } = TRANSITIONS[event];
    if (allowedStates !== undefined && !allowedStates.includes(this.#reload)) return;
    this.#phase = phase[this.#phase] ?? this.#phase;
    this.#reload = reload ?? this.#reload;
  }
}

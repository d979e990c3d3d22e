/** Events that the renderer reports to its hooks. */

/** Maximum number of changed keys listed in a render event. */
export const CHANGED_KEYS_MAX = 100;

/** `guard`: stopped by min_keys or max_shrink. */
export type FailureStage = 'render' | 'guard' | 'check' | 'write' | 'reload';

export interface Failure {
  readonly stage: FailureStage;
  readonly message: string;
  /** The part of a template's error that is known to quote no value. */
  readonly summary?: string;
}

export interface RenderEvent {
  /** The resource's TOML file. */
  resource: string;
  dest: string;
  /** The store revision that the content reflects. */
  revision: number;
  /** The keys whose changes triggered the render, up to CHANGED_KEYS_MAX. Empty at startup or if a file changed. */
  keys: readonly string[];
  bytes: number;
  /** Time of the first of these changes, in epoch milliseconds. */
  changedAtMs?: number | undefined;
  /** True with --noop: nothing was written. */
  noop: boolean;
}

export interface ReloadEvent {
  command: string;
  /** The target files that triggered this reload. */
  dests: readonly string[];
  ok: boolean;
  outcome: string;
}

export interface FailureEvent {
  resource: string;
  dest: string;
  stage: FailureStage;
  message: string;
}

/** Callbacks for metrics and notifications. Called synchronously; must not throw. */
export interface RendererHooks {
  /** Called each time the resource files have been read, before the files of new resources are written. */
  onDefined?(): void;
  /** Called when a change completes or fails, or a rollout's state changes. */
  onSettled?(): void;
  /** Called each time a template runs, even if its output is unchanged. */
  onRun?(dest: string): void;
  onRender?(event: RenderEvent): void;
  onReload?(event: ReloadEvent): void;
  /** Called when the running service has accepted a change without a reload. */
  onLiveChange?(dest: string): void;
  onFailure?(event: FailureEvent): void;
}

/**
 * Makes a program that the renderer restarts take turns without `max_parallel`. All resources of the program share one
 * {@link Pacing}: in separate turns, two hosts could restart at once, and a program could get half of a release.
 */
import { mayCoordinate } from '../../client/rollout/permission.ts';
import { withTimeout } from '../../lib/async/wait.ts';
import type { Failure } from '../events.ts';
import type { ChildExit } from '../reload/supervised-child.ts';
import type { Resource } from '../resources/template-resource.ts';
import type { Files } from './output.ts';
import { Pacing, type PacingHost, type PacingSettings } from './pacing.ts';
import type { ResourceSet, SharedPacing } from './resource-set.ts';

/** Maximum time that each question to the store can delay a pass. */
const CALL_TIMEOUT_MS = 2_000;

export class DefaultPacing {
  /** The resources of the program, which the reload group keeps up to date. */
  readonly #members: ReadonlySet<ResourceSet>;
  readonly #settings: PacingSettings;
  readonly #host: PacingHost;
  #program: PacedProgram | undefined;

  constructor(members: ReadonlySet<ResourceSet>, settings: PacingSettings, host: PacingHost) {
    this.#members = members;
    this.#settings = settings;
    this.#host = host;
  }

  /** The resources that take turns together, and must therefore be rendered and offered together. */
  get sets(): readonly ResourceSet[] {
    return this.#program?.sets ?? [];
  }

  /** Called after each render of {@link sets}. */
  offer(revision: number): void {
    const texts = this.sets.flatMap(({ templateTexts }) => templateTexts);
    this.#program?.pacing.offer(revision, texts);
  }

  /**
   * Begins or ends the turns, between a render and its offer. Resolves with true if the render must be repeated. Turns
   * outlast the release records, so that a store that loses its data does not send halted values to every host.
   */
  async update(signal: AbortSignal): Promise<boolean> {
    const sets = [...this.#members].sort((a, b) => (a.resource.id < b.resource.id ? -1 : 1));
    const isEligible = sets.length > 0 && sets.every(({ mayPaceByDefault }) => mayPaceByDefault);
    if (this.#program !== undefined) {
      if (isEligible && this.#areMembers(this.sets)) return false;
      await this.end();
      return true;
    }
    if (!isEligible) return false;
    const resource = mergeResources(sets.map(({ resource }) => resource));
    const canCoordinate = await this.#canCoordinate(resource, signal);
    if (signal.aborted || !this.#areMembers(sets)) return true;
    if (!canCoordinate) return false;
    const units = sets.flatMap(({ units }) => units);
    // A program that is crashing must prove its health like one that starts.
    const isServiceStarted = (): boolean => this.#host.isServiceStarted() && sets.every(({ crash }) => !crash);
    const pacing = new Pacing(resource, units, sets[0]!.records, this.#settings, { ...this.#host, isServiceStarted });
    this.#program = new PacedProgram(pacing, sets);
    for (const set of sets) set.sharedPacing = this.#program;
    return true;
  }

  async end(): Promise<void> {
    const program = this.#program;
    for (const set of this.sets) set.sharedPacing = undefined;
    this.#program = undefined;
    await program?.pacing.close();
  }

  #areMembers(sets: readonly ResourceSet[]): boolean {
    return sets.length === this.#members.size && sets.every((set) => this.#members.has(set));
  }

  async #canCoordinate({ templates, rollout }: Resource, signal: AbortSignal): Promise<boolean> {
    const { mirror, rolloutStore } = this.#settings;
    const scopes = templates.flatMap((template) => template.scopes);
    if (mirror.releases === undefined) return false;
    if (!(await withTimeout(mirror.releases.areReleased(scopes), CALL_TIMEOUT_MS, signal))) return false;
    const name = { prefix: `${scopes.at(-1)}/`, group: rollout!.group };
    return mayCoordinate(rolloutStore!.client, name, { signal, timeoutMs: CALL_TIMEOUT_MS });
  }
}

/** Describes the program to its rollout. The first resource has the settings, and the first probe decides the health. */
function mergeResources(resources: readonly Resource[]): Resource {
  const first = resources[0]!;
  const { reload, rollout } = resources.find(({ reload }) => reload.probeCommand !== undefined) ?? first;
  const policy = { ...first.rollout!.policy, healthCheck: rollout!.policy.healthCheck };
  const templates = resources.flatMap(({ templates }) => templates);
  return { ...first, templates, reload, rollout: { ...first.rollout!, policy } };
}

class PacedProgram implements SharedPacing {
  readonly pacing: Pacing;
  readonly sets: readonly ResourceSet[];
  #lastExit: ChildExit | undefined;

  constructor(pacing: Pacing, sets: readonly ResourceSet[]) {
    this.pacing = pacing;
    this.sets = sets;
  }

  admit(set: ResourceSet): Files | undefined {
    const start = this.sets.slice(0, this.sets.indexOf(set)).flatMap(({ units }) => units).length;
    return this.pacing.admit()?.slice(start, start + set.units.length);
  }

  handleProgress(): void {
    const statuses = this.sets.flatMap(({ fileStatus }) => fileStatus ?? []);
    // A failure waits for the other files, because the rollout would otherwise miss their reload.
    const status = statuses.find(({ kind }) => kind === 'in-progress') ?? statuses[0];
    const crash = this.sets.find((set) => set.crash !== undefined)?.crash;
    const hasReloaded = this.sets.some((set) => set.hasReloaded);
    this.pacing.handleProgress(status, crash, hasReloaded);
  }

  recordExit(exit: ChildExit, reason: string, cause: Failure): void {
    if (exit !== this.#lastExit) this.pacing.recordFailure(reason, cause);
    this.#lastExit = exit;
  }
}

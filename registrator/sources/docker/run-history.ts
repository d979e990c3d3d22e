/** Reports the starts and crashes of containers. */
import { describeCrash, isCrash } from '../../../model/services/exit-status.ts';
import type { LifeEvent, LifeSubject } from '../../service/sink.ts';

export interface ContainerRun {
  readonly name: string;
  readonly startedMs: number;
  /** Whether the engine removes the container when it exits, so that its removal is nobody's decision. */
  readonly isAutoRemoved: boolean;
  readonly hasRoutes: boolean;
  readonly services: readonly LifeSubject[];
  readonly hasCrashed?: boolean | undefined;
}

/** Keeps the runs across restarts of the agent, so that it notices a crash that happened in between. */
export interface RunStorage {
  /** Keyed by container ID. */
  readonly saved: Readonly<Record<string, ContainerRun>>;
  save(runs: ReadonlyMap<string, ContainerRun>): void;
}

export class RunHistory {
  readonly #note: (service: LifeSubject, event: LifeEvent) => void;
  readonly #storage: RunStorage | undefined;
  /** The containers that are running or have crashed. */
  readonly #runs: Map<string, ContainerRun>;

  constructor(note: (service: LifeSubject, event: LifeEvent) => void, storage: RunStorage | undefined) {
    this.#note = note;
    this.#storage = storage;
    this.#runs = new Map(Object.entries(storage?.saved ?? {}));
  }

  get ids(): Iterable<string> {
    return this.#runs.keys();
  }

  wasRunning(id: string): boolean {
    return this.#runs.has(id) && !this.#runs.get(id)?.hasCrashed;
  }

  onRunning(id: string, run: ContainerRun): void {
    // The engine may report a container's addresses only after its start.
    if (run.services.length === 0 || run.startedMs === this.#runs.get(id)?.startedMs) return;
    this.#update(id, run);
    this.#report(run, { kind: 'started', atMs: run.startedMs });
  }

  /** `status` is undefined if the container was asked to stop, or if the status is unknown. */
  onExit(id: string, status: number | undefined, wasObserved: boolean, atMs: number): void {
    const run = this.#runs.get(id);
    if (run === undefined || run.hasCrashed) return;
    const hasCrashed = status !== undefined && isCrash({ status, wasObserved, hasRoutes: run.hasRoutes });
    this.#update(id, hasCrashed ? { ...run, hasCrashed } : undefined);
    if (hasCrashed)
      this.#report(run, { kind: 'crashed', atMs, subject: `container ${run.name}`, reason: describeCrash(status) });
  }

  /** Called after `docker stop` and `docker rm`. */
  onDismissed(id: string, action: 'stop' | 'remove'): void {
    const run = this.#runs.get(id);
    if (run === undefined) return;
    this.#update(id, undefined);
    if (run.hasCrashed && !(action === 'remove' && run.isAutoRemoved)) this.#report(run, { kind: 'dismissed' });
  }

  #update(id: string, run: ContainerRun | undefined): void {
    if (run === undefined) this.#runs.delete(id);
    else this.#runs.set(id, run);
    this.#storage?.save(this.#runs);
  }

  #report({ services }: ContainerRun, event: LifeEvent): void {
    for (const service of services) this.#note(service, event);
  }
}

/** Reports the starts and crashes of one container. */
import { describeCrash, isCrashStatus } from '../../../model/services/exit-status.ts';
import type { AgentService } from '../../service/service.ts';
import type { LifeEvent } from '../../service/sink.ts';

export interface ContainerRun {
  readonly name: string;
  readonly startedMs: number;
  /** Whether the engine removes the container when it exits, so that its removal is nobody's decision. */
  readonly isAutoRemoved: boolean;
  readonly services: readonly AgentService[];
}

export class RunHistory {
  readonly #note: (service: AgentService, event: LifeEvent) => void;
  #running: ContainerRun | undefined;
  #crashed: ContainerRun | undefined;

  constructor(note: (service: AgentService, event: LifeEvent) => void) {
    this.#note = note;
  }

  onRunning(run: ContainerRun): void {
    // The engine may report a container's addresses only after its start.
    if (run.services.length === 0) return;
    if (run.startedMs !== this.#running?.startedMs) this.#report(run, { kind: 'started', atMs: run.startedMs });
    [this.#running, this.#crashed] = [run, undefined];
  }

  /** `status` is undefined if the container was asked to stop, or if the status is unknown. */
  onExit(status: number | undefined, atMs: number): void {
    const run = this.#running;
    this.#running = undefined;
    if (run === undefined || status === undefined || !isCrashStatus(status)) return;
    this.#crashed = run;
    this.#report(run, { kind: 'crashed', atMs, subject: `container ${run.name}`, reason: describeCrash(status) });
  }

  /** Called after `docker stop` and `docker rm`. */
  onDismissed(action: 'stop' | 'remove'): void {
    const run = this.#crashed;
    if (run === undefined || (action === 'remove' && run.isAutoRemoved)) return;
    this.#crashed = undefined;
    this.#report(run, { kind: 'dismissed' });
  }

  #report({ services }: ContainerRun, event: LifeEvent): void {
    for (const service of services) this.#note(service, event);
  }
}

/** Checks the files that a service would start with. */
import { check } from '../../cluster/violation.ts';
import { nowMs } from '../platform/scheduler.ts';
import { listItemFiles, passesCheck, type ResourceSpec } from './layout.ts';
import type { Operator } from './operator.ts';
import { formatFiles, type Service } from './service.ts';

/** Files are replaced for a moment during a retry, so the right ones must only have been there for half of the time. */
const WINDOW_MS = 150_000;
/** Keys can change faster than slow checks finish. */
const SETTLE_MS = 30_000;

/** Counts how much longer a condition has been violated than it has held. */
class Deficit {
  #observedMs = 0;
  #ms = 0;

  /** Returns whether the condition is still tolerable. */
  observe(holds: boolean, isExcused: boolean): boolean {
    const elapsedMs = nowMs() - this.#observedMs;
    this.#observedMs = nowMs();
    this.#ms = isExcused ? 0 : Math.max(0, this.#ms + (holds ? -elapsedMs : elapsedMs));
    return this.#ms < WINDOW_MS;
  }
}

export class DiskChecker {
  readonly #service: Service;
  readonly #operator: Operator;
  readonly #outdated = new Deficit();
  readonly #rejected = new Deficit();
  #lastRejected: string | undefined;

  constructor(service: Service, operator: Operator) {
    this.#service = service;
    this.#operator = operator;
  }

  /** `isFaulty` means that the renderer is down, or cannot write files or run commands. */
  observe(isFaulty: boolean): void {
    const service = this.#service;
    const { disk, spec } = service;
    const outdated =
      service.isStopped && !service.hasRejectionMarker
        ? service.resources.flatMap((resource) => this.#listOutdated(resource))
        : [];
    check(
      this.#outdated.observe(outdated.length === 0, isFaulty),
      'newest',
      () => `${spec.name} is down, and has ${formatFiles(disk)} instead of the newest ${outdated.join(', ')}`,
    );
    const rejected = [...disk].filter(([, text]) => text.split(' ').some((part) => service.rejected.has(part)));
    // Keys that keep changing have one bad file after another tried.
    const isAnother = rejected.length > 0 && rejected[0]![1] !== this.#lastRejected;
    if (isAnother) this.#lastRejected = rejected[0]![1];
    check(
      this.#rejected.observe(rejected.length === 0, isFaulty || isAnother),
      'rejected',
      () => `${spec.name} has rejected ${formatFiles(new Map(rejected))}, which is still on disk`,
    );
  }

  #listOutdated(resource: ResourceSpec): string[] {
    const { disk } = this.#service;
    const { template, items } = this.#operator.desired.get(resource)!;
    // Exception: a rollout decides which files a host gets. A bad template is the progress check's business.
    if (resource.takesTurns || !template.text!.startsWith('good')) return [];
    return [...items].flatMap(([item, versions]) => {
      const { text, sinceMs } = versions.at(-1)!;
      const wanted = text && `${template.text} ${text}`;
      if (wanted === undefined || (resource.check !== 'none' && !passesCheck(wanted))) return [];
      return nowMs() - sinceMs < SETTLE_MS
        ? []
        : listItemFiles(resource, item).filter((file) => disk.get(file) !== wanted);
    });
  }
}

/** Compares one service and its renderer's status with what the operator wants. service.ts checks each request. */
import type { ResourceStatus } from '../../../../confd/render/renderer.ts';
import { check } from '../../cluster/violation.ts';
import { readText } from '../platform/files.ts';
import { nowMs } from '../platform/scheduler.ts';
import { DiskChecker } from './disk-checker.ts';
import type { Host } from './host.ts';
import { isChild, isLoadable, listItemFiles, type ResourceSpec } from './layout.ts';
import type { Operator } from './operator.ts';
import { formatFiles, type Service } from './service.ts';

/** A failed command can look like a rejection, which is retried after a minute and then after two more. */
export const PROGRESS_MS = 300_000;
/** A pass with a check at its timeout, after one with a reload and a rollback at theirs. */
const REACTION_MS = 180_000;
/** Covers a retry, during which a report can be briefly out of date. */
const REPORT_DELAY_MS = 45_000;
/** A turn that a kill has cut short halts its rollout this much later. */
const ABANDONED_TURN_MS = 40_000;
/** Rolled back content is retried after 1, 2, 4, 8, 16 and 32 minutes, with two reloads each time. */
const BACKOFF_REQUESTS_MAX = 12;
/** While keys keep changing, a bisection step alternates with the changed suspects and with other changes. */
const RELOADS_PER_STEP = 3;
/** Bisection isolates this many bad changes without a pause. */
const BAD_CHANGES_MAX = 4;
/** A file that stays in place is retried every 30 s with up to two reloads, and a child that it crashes is restarted. */
const BLOCKED_RETRY_MS_MIN = 7_500;
/** A rollout alternates every 30 s, which resets the child's backoff: two starts with the new files, and six with the previous ones. */
const ALTERNATING_RETRY_MS_MIN = 3_750;

const isGood = (text: string | undefined): boolean => text === undefined || text.startsWith('good');

export class Checker {
  readonly #service: Service;
  readonly #host: Host;
  readonly #hosts: readonly Host[];
  readonly #operator: Operator;
  readonly #disk: DiskChecker;
  /** The files that the renderer has a good template version for. */
  readonly #accepted = new Set<string>();
  readonly #truthfulMs = new Map<ResourceSpec, number>();
  #faultMs = 0;
  #fleetFaultMs = Number.NEGATIVE_INFINITY;
  #blockedMs = 0;
  /** Whether a rollout's bad file has been in place since a fault, which can make the previous files fail too. */
  #isStranded = false;
  #checkedMs = 0;
  #crowdedMs = Number.NEGATIVE_INFINITY;
  /** The number of the newest template version that the service has loaded for each file. */
  readonly #loadedTemplates = new Map<string, number>();

  constructor(service: Service, host: Host, hosts: readonly Host[], operator: Operator) {
    this.#service = service;
    this.#host = host;
    this.#hosts = hosts;
    this.#operator = operator;
    this.#disk = new DiskChecker(service, operator);
  }

  /** A child that has rejected its files is down until its rollback. */
  get #isRestarting(): boolean {
    return this.#service.loaded === undefined && nowMs() - this.#service.exitedMs < REACTION_MS;
  }

  /** Must be called more often than a renderer can restart or a fault can pass. */
  observe(): void {
    const [service, host] = [this.#service, this.#host];
    const isBroken = ({ isDiskFull, services }: Host) =>
      isDiskFull || services.some(({ fault }) => fault !== undefined);
    const isFaulty = (each: Host) =>
      each.startedMs === undefined || isBroken(each) || each.services.some(({ isStopped }) => isStopped);
    // Exception: a failed check or write ends a suspicion, and a failed command hides a verdict.
    if (isBroken(host)) service.forgetRejections();
    this.#disk.observe(host.startedMs === undefined || isBroken(host));
    if (this.#countBadFiles() > BAD_CHANGES_MAX) this.#crowdedMs = nowMs();
    if (isFaulty(host)) this.#faultMs = nowMs();
    if (this.#hosts.some(isFaulty)) this.#fleetFaultMs = nowMs();
    this.#isStranded =
      (this.#isStranded || isFaulty(host)) &&
      [...service.disk].some(([file, text]) => service.findResource(file).takesTurns && !isLoadable(text));
    if (this.#isBlocked()) this.#blockedMs = nowMs();
    if (service.listUnchecked(service.disk).length === 0) this.#checkedMs = nowMs();
    check(
      nowMs() - Math.max(this.#checkedMs, this.#faultMs) < REACTION_MS,
      'unchecked',
      () => `${service.listUnchecked(service.disk).join(', ')} is left in place unchecked`,
    );
    const prefix = `${service.directory}/`;
    const inSync = host.readStatus().filter(({ dest, state }) => dest.startsWith(prefix) && state === 'in sync');
    const statuses = new Map(inSync.map((status) => [status.dest.slice(prefix.length), status]));
    for (const resource of service.resources) this.#checkProgress(resource, statuses);
    for (const [file, status] of statuses) this.#checkInSync(file, status);
    for (const resource of service.resources) this.#checkReport(resource);
    this.#checkFallbacks();
  }

  /** Checks the requests since `sinceMs`, after which nothing has changed or failed. */
  checkRetries(sinceMs: number): void {
    const service = this.#service;
    const count = service.requestsMs.filter((atMs) => atMs >= sinceMs).length;
    const badFiles = this.#countBadFiles();
    const takesTurns = service.resources.some((resource) => resource.takesTurns);
    const mayAlternate = isChild(service.spec) && takesTurns;
    const retryMs = mayAlternate ? ALTERNATING_RETRY_MS_MIN : BLOCKED_RETRY_MS_MIN;
    // A turn can have waited for a service on another host.
    const blockedMs = Math.max(this.#blockedMs, takesTurns ? this.#fleetFaultMs : 0);
    const blockedRequests = blockedMs >= sinceMs - REACTION_MS ? (nowMs() - sinceMs) / retryMs : 0;
    const limit = BACKOFF_REQUESTS_MAX * Math.max(0, 2 * badFiles - 1) + blockedRequests;
    check(count <= limit, 'retries', () => `${service.spec.name} was reloaded ${count} times; the limit is ${limit}`);
  }

  checkRunning(): void {
    const { isStopped, hasRejectionMarker, spec } = this.#service;
    // Exception: a correction is not recognized if the rejected keys are unknown, and the previous files may have expired.
    check(!isStopped || hasRejectionMarker, 'newest', () => `${spec.name} cannot start, although all is corrected`);
  }

  /** A bad value fails with both an edited template and its fallback, and then counts twice. */
  #countBadFiles(): number {
    return this.#service.resources.flatMap((resource) => {
      const { template, items } = this.#operator.desired.get(resource)!;
      return [...items].flatMap(([item, versions]) => {
        const isBadValue = !isGood(versions.at(-1)!.text);
        const loaded = this.#service.loaded?.get(listItemFiles(resource, item)[0]!);
        const isEdited = !loaded?.startsWith(`${template.text} `);
        return [isBadValue, !isGood(template.text) || (isBadValue && isEdited)].filter(Boolean);
      });
    }).length;
  }

  /** The cases in which the manual promises nothing to the service's other resources. */
  #isBlocked(): boolean {
    const service = this.#service;
    // Exception: without `rollback`, a file with a bad value stays in place and fails every reload. So does the output
    // of a bad template that has no good version.
    const hasBadFile = [...service.disk].some(([file, content]) => {
      const resource = service.findResource(file);
      const [template = '', value = ''] = content.split(' ');
      const isRestored = resource.rollback || resource.takesTurns;
      return !isRestored && (!isLoadable(value) || (!isLoadable(template) && !this.#accepted.has(file)));
    });
    // Exception: `exec_cmd` starts only once all of its files exist.
    const isIncomplete = (resource: ResourceSpec) =>
      [...this.#operator.desired.get(resource)!.items].some(
        ([item, versions]) =>
          versions.at(-1)!.text !== undefined && listItemFiles(resource, item).some((file) => !service.disk.has(file)),
      );
    return (
      this.#isStranded ||
      service.isStopped ||
      hasBadFile ||
      (isChild(service.spec) && service.loaded === undefined && service.resources.some(isIncomplete))
    );
  }

  /** The service must run a value that was current within the stated time, unless one of those values was bad. */
  #checkProgress(resource: ResourceSpec, inSync: ReadonlyMap<string, ResourceStatus>): void {
    const service = this.#service;
    const { template, items } = this.#operator.desired.get(resource)!;
    const dueMs = nowMs() - PROGRESS_MS;
    // Exception: an edit is retried only in its own bisection step, and every earlier reload waits for the minimum interval.
    const intervalMs = Math.max(...service.resources.map(({ minReloadSeconds }) => minReloadSeconds * 1_000));
    const editDueMs = dueMs - RELOADS_PER_STEP * service.resources.length * intervalMs;
    for (const [item, versions] of items) {
      // Exception: a host keeps its turn while changes keep coming.
      const recent = versions.slice(
        resource.takesTurns ? -1 : versions.findLastIndex(({ sinceMs }) => sinceMs <= dueMs),
      );
      const changedMs = Math.max(template.sinceMs, recent[0]!.sinceMs);
      for (const file of listItemFiles(resource, item)) {
        const [loadedTemplate, loadedValue] = service.loaded?.get(file)?.split(' ') ?? [];
        if (loadedTemplate === template.text && inSync.has(file)) this.#accepted.add(file);
        if (this.#isRestarting || !recent.every(({ text }) => isGood(text))) continue;
        // Exception: a rollout halts on a bad template or a failed turn until the next change. Without a rollout, a bad
        // template is replaced by its last good version, if the renderer has one.
        const haltMs = Math.max(
          this.#fleetFaultMs,
          ...this.#hosts.map(({ disturbedMs }) => disturbedMs),
          this.#blockedMs,
        );
        const mayHalt = !isGood(template.text) || changedMs < haltMs + ABANDONED_TURN_MS;
        if (resource.takesTurns ? mayHalt : !isGood(template.text) && !this.#accepted.has(file)) continue;
        // Exception: a service that reads its files late can die during the reload of a valid change, which is then blamed.
        if (changedMs < service.diedMs && service.isBlamedForDeath(file)) continue;
        // Exception: with more than four bad files, bisection continues with backoff.
        if (changedMs < this.#crowdedMs + REACTION_MS) continue;
        const isLoaded =
          recent.some(({ text }) => text === loadedValue) &&
          (loadedValue === undefined ||
            !isGood(template.text) ||
            loadedTemplate === template.text ||
            template.sinceMs > editDueMs);
        check(
          isLoaded || Math.max(changedMs, this.#faultMs, this.#blockedMs) > dueMs,
          'progress',
          () =>
            `${file} should have ${template.text} ${recent[0]!.text}, but the service runs ${formatFiles(service.loaded)}`,
        );
      }
    }
  }

  /** A fallback must use the last good template, not an earlier one. */
  #checkFallbacks(): void {
    const service = this.#service;
    // A fault can roll back a good template.
    const disturbedMs = Math.max(this.#faultMs, this.#host.disturbedMs);
    if (nowMs() - disturbedMs < REACTION_MS) this.#loadedTemplates.clear();
    for (const [file, content] of service.loaded ?? []) {
      if (service.findResource(file).takesTurns) continue;
      const number = Number(/template-(\d+)/.exec(content)![1]);
      const newest = this.#loadedTemplates.get(file) ?? 0;
      check(number >= newest, 'progress', () => `${file} has returned to template ${number} from ${newest}`);
      this.#loadedTemplates.set(file, number);
    }
  }

  /** Once things are quiet, the published report says whether the service runs the current keys and template. */
  #checkReport(resource: ResourceSpec): void {
    const [service, host] = [this.#service, this.#host];
    const { template, items } = this.#operator.desired.get(resource)!;
    const values = [...items].map(([item, versions]) => ({ item, ...versions.at(-1)! }));
    const eventsMs = [template, ...values].map(({ sinceMs }) => sinceMs);
    const isQuiet = nowMs() - Math.max(...eventsMs, this.#faultMs, this.#blockedMs, host.disturbedMs) >= REACTION_MS;
    const reports = host.report.filter((report) => report.resource.startsWith(`${resource.name}.toml`));
    const states = reports.map(({ state }) => state);
    const isCurrent = values.every(({ item, text }) =>
      listItemFiles(resource, item).every((file) => service.loaded?.get(file) === (text && `${template.text} ${text}`)),
    );
    // A host that waits for a halted rollout has not failed.
    // Exception: a host that has halted a rollout during a fault keeps reporting that, with the files that it had.
    const mayHaveHalted = resource.takesTurns && Math.max(...eventsMs) < this.#fleetFaultMs;
    const isTruthful = isCurrent
      ? mayHaveHalted || states.every((state) => state === 'ok')
      : states.includes('failed') || (resource.takesTurns && states.includes('waiting'));
    if (isTruthful || !isQuiet) this.#truthfulMs.set(resource, nowMs());
    check(
      nowMs() - this.#truthfulMs.get(resource)! < REPORT_DELAY_MS,
      'report',
      () => `${resource.name} is reported as ${states.join(', ')}, but the service runs ${formatFiles(service.loaded)}`,
    );
  }

  #checkInSync(file: string, { reloadConfirmed, rollout }: ResourceStatus): void {
    const service = this.#service;
    const { loaded } = service;
    const written = readText(`${service.directory}/${file}`);
    check(
      !reloadConfirmed || loaded === undefined || loaded.get(file) === written,
      'status',
      () => `${file} is confirmed with ${written}, but the service runs ${formatFiles(loaded)}`,
    );
    const resource = service.findResource(file);
    const { template, items } = this.#operator.desired.get(resource)!;
    const value = [...items].find(([item]) => listItemFiles(resource, item).includes(file))![1].at(-1)!;
    const quietMs = nowMs() - Math.max(template.sinceMs, value.sinceMs, this.#faultMs, this.#blockedMs);
    const expected = value.text && `${template.text} ${value.text}`;
    check(
      quietMs < REACTION_MS ||
        rollout === 'halted' ||
        service.isLoading ||
        this.#isRestarting ||
        loaded?.get(file) === expected,
      'status',
      () => `${file} is in sync with ${expected}, but the service runs ${formatFiles(loaded)}`,
    );
  }
}

/** Compares one service and its renderer's status with what the operator wants. service.ts checks each request. */
import type { ResourceStatus } from '../../../../confd/render/renderer.ts';
import { check } from '../../cluster/violation.ts';
import { readText } from '../platform/files.ts';
import { nowMs } from '../platform/scheduler.ts';
import type { Host } from './host.ts';
import { isChild, isLoadable, listItemFiles, type ResourceSpec } from './layout.ts';
import type { Operator } from './operator.ts';
import { formatFiles, type Service } from './service.ts';

/** A failed command can look like a rejection, which is retried after a minute and then after two more. */
export const PROGRESS_MS = 300_000;
/** A pass with a check at its timeout, after one with a reload and a rollback at theirs. */
const REACTION_MS = 180_000;
/** A turn that a kill has cut short halts its rollout this much later. */
const ABANDONED_TURN_MS = 40_000;
/** Rolled back content is retried after 1, 2, 4, 8 and 16 minutes, with two reloads each time. */
const BACKOFF_REQUESTS_MAX = 12;
/** A file that stays in place is retried every 15 to 30 s, and a child that it crashes is also restarted. */
const BLOCKED_RETRY_MS_MIN = 7_500;

const isGood = (text: string | undefined): boolean => text === undefined || text.startsWith('good');

export class Checker {
  readonly #service: Service;
  readonly #host: Host;
  readonly #hosts: readonly Host[];
  readonly #operator: Operator;
  /** The resources that the running renderer has a good template version of. */
  readonly #accepted = new Set<ResourceSpec>();
  #faultMs = 0;
  #fleetFaultMs = Number.NEGATIVE_INFINITY;
  #blockedMs = 0;
  #checkedMs = 0;

  constructor(service: Service, host: Host, hosts: readonly Host[], operator: Operator) {
    this.#service = service;
    this.#host = host;
    this.#hosts = hosts;
    this.#operator = operator;
  }

  /** Must be called more often than a renderer can restart or a fault can pass. */
  observe(): void {
    const [service, host] = [this.#service, this.#host];
    const isFaulty = ({ startedMs, isDiskFull, services }: Host) =>
      startedMs === undefined || isDiskFull || services.some(({ fault }) => fault !== undefined);
    if (host.startedMs === undefined) this.#accepted.clear();
    if (isFaulty(host)) this.#faultMs = nowMs();
    if (this.#hosts.some(isFaulty)) this.#fleetFaultMs = nowMs();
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
  }

  /** Checks the requests since `sinceMs`, after which nothing has changed or failed. */
  checkRetries(sinceMs: number): void {
    const service = this.#service;
    const count = service.requestsMs.filter((atMs) => atMs >= sinceMs).length;
    const badVersions = service.resources
      .map((resource) => this.#operator.desired.get(resource)!)
      .flatMap(({ template, items }) => [template, ...items.values()])
      .filter(({ text }) => !isGood(text));
    const blockedRequests = this.#blockedMs >= sinceMs ? (nowMs() - sinceMs) / BLOCKED_RETRY_MS_MIN : 0;
    const limit = BACKOFF_REQUESTS_MAX * badVersions.length + blockedRequests;
    check(count <= limit, 'retries', () => `${service.spec.name} was reloaded ${count} times; the limit is ${limit}`);
  }

  /** The cases in which the manual promises nothing to the service's other resources. */
  #isBlocked(): boolean {
    const service = this.#service;
    // Exception: without `rollback`, a file with a bad value stays in place and fails every reload. So does the output
    // of a bad template, once a restart has discarded the last good version.
    const hasBadFile = [...service.disk].some(([file, content]) => {
      const resource = service.findResource(file);
      const [template = '', value = ''] = content.split(' ');
      const isRestored = resource.rollback || resource.takesTurns;
      return !isRestored && (!isLoadable(value) || (!isLoadable(template) && !this.#accepted.has(resource)));
    });
    // Exception: `exec_cmd` starts only once all of its files exist.
    const isIncomplete = (resource: ResourceSpec) =>
      [...this.#operator.desired.get(resource)!.items].some(
        ([item, { text }]) =>
          text !== undefined && listItemFiles(resource, item).some((file) => !service.disk.has(file)),
      );
    return (
      hasBadFile || (isChild(service.spec) && service.loaded === undefined && service.resources.some(isIncomplete))
    );
  }

  #checkProgress(resource: ResourceSpec, inSync: ReadonlyMap<string, ResourceStatus>): void {
    const service = this.#service;
    const { template, items } = this.#operator.desired.get(resource)!;
    for (const [item, value] of items) {
      const changedMs = Math.max(template.sinceMs, value.sinceMs);
      for (const file of listItemFiles(resource, item)) {
        const [loadedTemplate, loadedValue] = service.loaded?.get(file)?.split(' ') ?? [];
        if (loadedTemplate === template.text && inSync.has(file)) this.#accepted.add(resource);
        if (!isGood(value.text)) continue;
        // Exception: a rollout halts on a bad template or a fault until the next change. Without a rollout, a bad
        // template is replaced by its last good version, if the renderer has one.
        const mayHalt = !isGood(template.text) || changedMs < this.#fleetFaultMs + ABANDONED_TURN_MS;
        if (resource.takesTurns ? mayHalt : !isGood(template.text) && !this.#accepted.has(resource)) continue;
        const isLoaded =
          loadedValue === value.text &&
          (value.text === undefined || !isGood(template.text) || loadedTemplate === template.text);
        check(
          isLoaded || nowMs() - Math.max(changedMs, this.#faultMs, this.#blockedMs) < PROGRESS_MS,
          'progress',
          () =>
            `${file} should have ${template.text} ${value.text}, but the service runs ${formatFiles(service.loaded)}`,
        );
      }
    }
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
    const [, value] = [...items].find(([item]) => listItemFiles(resource, item).includes(file))!;
    const quietMs = nowMs() - Math.max(template.sinceMs, value.sinceMs, this.#faultMs, this.#blockedMs);
    const expected = value.text && `${template.text} ${value.text}`;
    check(
      quietMs < REACTION_MS || rollout === 'halted' || service.isLoading || loaded?.get(file) === expected,
      'status',
      () => `${file} is in sync with ${expected}, but the service runs ${formatFiles(loaded)}`,
    );
  }
}

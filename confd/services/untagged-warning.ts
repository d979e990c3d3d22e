/** Warns once per service if a filter cannot match address-only instances, such as those that registrator writes. */
import type { Logger } from '../../lib/log/log.ts';
import { mergeRecords } from '../../model/services/catalog.ts';
import type { InstanceRecord } from '../../model/services/layout.ts';

/** The two layouts arrive on separate watches, so any instance can briefly lack its JSON document. */
const CONFIRM_MS = 1_000;
const LISTED_INSTANCES_MAX = 5;

export class UntaggedWarning {
  readonly #readRecords: (service: string) => readonly InstanceRecord[];
  readonly #log: Logger;
  readonly #warnedServices = new Set<string>();
  readonly #timers = new Map<string, NodeJS.Timeout>();

  constructor(readRecords: (service: string) => readonly InstanceRecord[], log: Logger) {
    this.#readRecords = readRecords;
    this.#log = log;
  }

  /** A one-time run cannot wait for confirmation, so it warns immediately. */
  check(service: string, isSingleRun: boolean): void {
    if (this.#warnedServices.has(service) || this.#timers.has(service)) return;
    const suspects = new Set(this.#findUntagged(service));
    if (suspects.size === 0) return;
    const confirm = (): void => {
      this.#timers.delete(service);
      const ids = this.#findUntagged(service).filter((id) => suspects.has(id));
      if (ids.length === 0) {
        this.check(service, false);
        return;
      }
      this.#warnedServices.add(service);
      this.#log.warn(
        { service, instances: ids.slice(0, LISTED_INSTANCES_MAX) },
        'a template filter omits instances that have no tags or attributes in the store; register them with the json layout too',
      );
    };
    if (isSingleRun) confirm();
    else this.#timers.set(service, setTimeout(confirm, CONFIRM_MS));
  }

  close(): void {
    for (const timer of this.#timers.values()) clearTimeout(timer);
  }

  #findUntagged(service: string): string[] {
    return mergeRecords(this.#readRecords(service)).flatMap(({ layout, instance }) =>
      layout === 'address' ? instance.id : [],
    );
  }
}

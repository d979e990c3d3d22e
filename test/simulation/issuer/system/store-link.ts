/** Connects one run of a renderer's replica to the store, in the way of `CertificateGroup`. */
import type {
  CertificateReplica,
  ConditionalWrite,
  StoredRecord,
} from '../../../../confd/routes/certificates/replica.ts';
import { Notifier } from '../../../../lib/async/notifier.ts';
import { ScheduledTask } from '../../../../lib/async/scheduled-task.ts';
import type { RecordPath } from '../../../../model/certificates/record-keys.ts';
import { currentProcess } from '../../outages/platform/scheduler.ts';
import type { Context } from './context.ts';
import type { Store, Update } from './store.ts';
import { now, SECOND_MS } from './time.ts';

const WAIT_MS_MAX = 5 * SECOND_MS;
const REPAIR_DELAY_MS = 250;
const RETRY_MS = 5 * SECOND_MS;

/** When each fault of a renderer's connection ends. */
export interface LinkFaults {
  /** Nothing passes. */
  cut: number;
  /** The watch is seconds behind. */
  slow: number;
  /** Requests and acknowledgments get lost. */
  lossy: number;
}

export class StoreLink {
  /** When the store was last read in full. */
  listedMs = Number.POSITIVE_INFINITY;
  readonly #context: Context;
  readonly #store: Store;
  readonly #replica: CertificateReplica;
  readonly #faults: LinkFaults;
  readonly #onUpdate: (update: Update) => void;
  readonly #process = currentProcess();
  readonly #backlog: Update[] = [];
  readonly #activity = new Notifier();
  readonly #repairer = new ScheduledTask(() => this.#repair());

  constructor(
    context: Context,
    store: Store,
    replica: CertificateReplica,
    faults: LinkFaults,
    onUpdate: (update: Update) => void,
  ) {
    this.#context = context;
    this.#store = store;
    this.#replica = replica;
    this.#faults = faults;
    this.#onUpdate = onUpdate;
    const watcher = (update: Update): void => {
      if (this.#backlog.push(update) === 1) this.#scheduleDelivery();
    };
    store.watchers.add(watcher);
    this.#process.exitCallbacks.add(() => store.watchers.delete(watcher));
    watcher(store.list());
  }

  async commit(changes: readonly ConditionalWrite[]): Promise<boolean> {
    const isCommitted = await this.#send(changes);
    if (isCommitted === undefined) return false;
    if (isCommitted) for (const change of changes) this.#replica.noteCommitted(change);
    const isVisible = (): boolean => changes.some((change) => this.#isOvertaken(change));
    await this.#activity.waitUntil(isVisible, { timeoutMs: WAIT_MS_MAX });
    return isCommitted;
  }

  requestRepair(): void {
    if (Number.isFinite(this.listedMs)) this.#repairer.runIn(REPAIR_DELAY_MS);
  }

  /** Resolves with undefined if the outcome is unknown. */
  #send(changes: readonly ConditionalWrite[]): Promise<boolean | undefined> {
    const context = this.#context;
    const isLost = (): boolean => now() < this.#faults.cut || (now() < this.#faults.lossy && context.chance(0.3));
    context.report('commitRequested');
    return new Promise((resolve) => {
      context.schedule(context.between(1, 50), () => {
        const isCommitted = isLost() ? undefined : this.#store.commit(changes);
        if (isCommitted === undefined || isLost()) this.#process.schedule(WAIT_MS_MAX, () => resolve(undefined));
        else this.#process.schedule(context.between(1, 50), () => resolve(isCommitted));
      });
    });
  }

  #scheduleDelivery(): void {
    const delayMs =
      now() < this.#faults.slow ? this.#context.between(200, 8 * SECOND_MS) : this.#context.between(1, 50);
    this.#process.schedule(Math.max(0, this.#faults.cut - now()) + delayMs, () => {
      if (now() < this.#faults.cut) this.#scheduleDelivery();
      else for (const update of this.#backlog.splice(0)) this.#apply(update);
    });
  }

  #apply(update: Update): void {
    if (update.isList) {
      this.listedMs = now();
      this.#replica.applyList(update.records as Map<RecordPath, StoredRecord>);
    } else for (const [path, stored] of update.records) this.#replica.apply(path, stored);
    this.#activity.notify();
    this.requestRepair();
    this.#onUpdate(update);
  }

  async #repair(): Promise<void> {
    for (const change of this.#replica.listRepairs()) {
      if (this.#isOvertaken(change) || (await this.commit([change]))) continue;
      if (!this.#isOvertaken(change)) return this.#repairer.runIn(RETRY_MS);
    }
  }

  #isOvertaken({ path, modRevision }: ConditionalWrite): boolean {
    return this.#replica.getRevision(path) !== modRevision;
  }
}

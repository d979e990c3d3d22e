/** Keeps each route with its owner, and records the owners in the store. The rules are in model/routes/ownership.ts. */
import { toOwnerTxn } from '../../client/kv/route-owners.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import type { Claim } from '../../model/routes/claims.ts';
import type { RouteOwnership, StoredOwner } from '../../model/routes/ownership.ts';
import type { RetainedRoute, RouteOwners } from '../../model/routes/table.ts';
import { OWNERS_PREFIX, type OwnerRecord, parseOwnerRecord } from '../../model/routes/owner-record.ts';
import type { Decision, DecisionStore } from './decision-store.ts';

/** After a write that the watch has not confirmed, and while the catalog is stale. */
const RETRY_MS = 5_000;
/** A review visits every record, so renders that change no owner share one. */
const REVIEW_DELAY_MS = 1_000;
const DENIED_WRITE_RETRY_MS = 60_000;

export interface OwnerGuardOptions {
  readonly store: Pick<DecisionStore, 'state' | 'write'>;
  /** What an earlier run served without knowing owners. Their instances may be restarting along with the renderer. */
  readonly served: readonly RetainedRoute[];
  /** Returns a test for whether a service declares a route, or undefined if the catalog is not current. */
  readonly readDeclarations: () => ((record: OwnerRecord) => boolean) | undefined;
  /** Called when the table has to be built again. */
  readonly onChange: () => void;
  /** Called with what a restart needs. */
  readonly onSave: (records: readonly StoredOwner[]) => void;
}

export class OwnerGuard {
  readonly #ownership: RouteOwnership;
  readonly #options: OwnerGuardOptions;
  readonly #reviewTask = new ScheduledTask(() => this.#review(), { unref: true });
  /** The owners that the last table was built with, or has produced. Undefined before the first. */
  #applied: RouteOwners | undefined;
  #saved: RouteOwners | undefined;
  #deniedUntilMs: number | undefined;

  constructor(ownership: RouteOwnership, options: OwnerGuardOptions) {
    this.#ownership = ownership;
    this.#options = options;
  }

  get owners(): RouteOwners {
    return this.#ownership.owners;
  }

  adopt(decisions: readonly Decision[], isList: boolean): void {
    const changes = decisions.flatMap(({ key, text = '', created, modified }) => {
      if (!key.startsWith(OWNERS_PREFIX)) return [];
      const record = parseOwnerRecord(key, text);
      return [[key, record && { ...record, created, modified }] as const];
    });
    const records = changes.flatMap(([, record]) => record ?? []);
    if (!isList && changes.length === 0) return;
    if (isList) this.#ownership.replace(records, Date.now());
    else this.#ownership.apply(changes, Date.now());
    if (this.#applied === undefined && isList) this.#ownership.claim(this.#options.served);
    this.#publish();
    this.#reviewTask.runIn(0);
  }

  /** `routes` are those of a table that was built with {@link owners}. */
  update(routes: readonly Claim[]): void {
    // A renderer that cannot read the records would never learn of a move.
    if (this.#options.store.state === 'readable')
      this.#ownership.claim(routes.filter(({ instances }) => instances.length > 0));
    this.#reviewTask.runIn(this.#applied === this.owners ? REVIEW_DELAY_MS : 0);
    this.#applied = this.owners;
    this.#save();
  }

  /** A one-time run records its owners here. */
  async close(): Promise<void> {
    await this.#reviewTask.close();
    await this.#review();
  }

  #save(): void {
    if (this.#saved !== this.owners) this.#options.onSave(this.#ownership.records);
    this.#saved = this.owners;
  }

  #publish(): void {
    this.#save();
    const [applied, { owners }] = [this.#applied, this];
    if (applied === undefined || applied === owners) return;
    const isSame = owners.entries().every(([route, { service }]) => applied.get(route)?.service === service);
    if (!isSame || applied.size !== owners.size) this.#options.onChange();
  }

  async #review(): Promise<void> {
    if (this.#applied === undefined) return;
    const { store, readDeclarations } = this.#options;
    const isDeclared = readDeclarations();
    if (isDeclared === undefined) return this.#reviewTask.runIn(RETRY_MS);
    const { owners } = this;
    const { changes, dueMs } = this.#ownership.review(isDeclared, this.#deniedUntilMs !== undefined, Date.now());
    if (owners !== this.owners) this.#publish();
    this.#reviewTask.runIn(dueMs - Date.now());
    if (changes.length === 0) return;
    if (performance.now() >= (this.#deniedUntilMs ?? 0)) {
      const outcome = await store.write(changes.map((change) => ({ request_txn: toOwnerTxn(change) })));
      this.#deniedUntilMs = outcome === 'denied' ? performance.now() + DENIED_WRITE_RETRY_MS : undefined;
    }
    this.#reviewTask.runIn(this.#deniedUntilMs === undefined ? RETRY_MS : DENIED_WRITE_RETRY_MS);
  }
}

/** Applies the rule for shared addresses with what the store knows, and records its decisions there. */
import { isDeepStrictEqual } from 'node:util';
import { isDenial } from '../../client/kv/denial.ts';
import { RosterError } from '../../core/errors.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import type { AddressHolders } from '../../model/routes/address-holders.ts';
import type { TakenAddress } from '../../model/routing-report.ts';
import type { AddressRecord, AddressStore } from './address-store.ts';

/** Covers a failed call, the end of a grace period, another renderer's decision and a change to authentication. */
export const REFRESH_MS = 10_000;

const identify = ({ name, id, created }: CatalogInstance): string => `${name}/${id}/${created}`;
const identifyWrites = (instances: readonly CatalogInstance[]): string =>
  instances.map((each) => `${identify(each)}/${each.modified}/${each.held}`).join();

export interface AddressGuardOptions {
  readonly store: AddressStore;
  /** A preview writes nothing. */
  readonly isPreview: boolean;
  /** Called when a refresh that no render waits for has changed a decision. */
  readonly onChange: () => void;
}

export class AddressGuard {
  readonly #holders: AddressHolders<CatalogInstance>;
  readonly #options: AddressGuardOptions;
  readonly #refreshTask: ScheduledTask;
  #users = new Map<string, string | undefined>();
  #taken: readonly TakenAddress[] = [];
  /** The addresses whose records this renderer deletes once they are no longer shared. */
  readonly #recorded = new Set<string>();
  /** The writes that no render has to wait for. */
  #attemptedWrites: string | undefined;
  #pendingRefresh: Promise<boolean> | undefined;

  constructor(holders: AddressHolders<CatalogInstance>, options: AddressGuardOptions) {
    this.#holders = holders;
    this.#options = options;
    const refresh = async (): Promise<void> => {
      if (await this.#refresh()) options.onChange();
    };
    this.#refreshTask = new ScheduledTask(refresh, { unref: true });
  }

  /** False if {@link load} has to run first. */
  get isLoaded(): boolean {
    return identifyWrites(this.#holders.contenders) === this.#attemptedWrites;
  }

  get taken(): readonly TakenAddress[] {
    return this.#taken;
  }

  async load(): Promise<void> {
    if (!this.isLoaded) await this.#refresh();
  }

  close(): Promise<void> {
    return this.#refreshTask.close();
  }

  /** Resolves to whether a decision has changed. */
  #refresh(): Promise<boolean> {
    this.#pendingRefresh ??= this.#update().finally(() => {
      this.#pendingRefresh = undefined;
    });
    return this.#pendingRefresh;
  }

  async #update(): Promise<boolean> {
    const { store, isPreview } = this.#options;
    const holders = this.#holders;
    const before = [this.#taken, holders.admitted];
    // Without the load-balancer preset, a renderer has only its own decisions.
    const records = await store.list().catch((error: unknown) => {
      if (!isDenial(error)) this.#refreshTask.runIn(REFRESH_MS);
      return ignoreStoreError(error);
    });
    if (records !== undefined)
      holders.adopt(Object.fromEntries([...records].flatMap(([key, { users }]) => (users ? [[key, users]] : []))));
    const asked = holders.contenders;
    const found = asked.length === 0 ? [] : await store.lookUpUsers(asked).catch(ignoreStoreError);
    // The store may have compacted the last write of a held instance.
    const findUser = (each: CatalogInstance): string | undefined => this.#users.get(identify(each));
    const keepUser = (each: CatalogInstance) => (found === undefined || each.held ? findUser(each) : undefined);
    this.#users = new Map(asked.map((each, at) => [identify(each), found?.[at] ?? keepUser(each)]));
    // Writes that arrived meanwhile get their turn in the background, so that they cannot hold up every render.
    this.#attemptedWrites = identifyWrites(holders.contenders);
    const isCurrent = this.#attemptedWrites === identifyWrites(asked);
    if (isCurrent) this.#taken = holders.decide(findUser, found !== undefined);
    const hasConflict = records && isCurrent && !isPreview && (await this.#record(records).catch(ignoreStoreError));
    if (!isCurrent || hasConflict) this.#refreshTask.runIn(0);
    else if (asked.length > 0 || this.#recorded.size > 0) this.#refreshTask.runIn(REFRESH_MS);
    return !isDeepStrictEqual(before, [this.#taken, holders.admitted]);
  }

  /** Resolves to whether another renderer has recorded its decision first. */
  async #record(records: ReadonlyMap<string, AddressRecord>): Promise<boolean> {
    const { store } = this.#options;
    const { admitted } = this.#holders;
    for (const address of this.#recorded) {
      if (Object.hasOwn(admitted, address)) continue;
      if (records.has(address)) await store.delete(address);
      this.#recorded.delete(address);
    }
    for (const [address, users] of Object.entries(admitted)) {
      this.#recorded.add(address);
      const { users: stored, revision = 0 } = records.get(address) ?? {};
      if (!isDeepStrictEqual(users, stored) && !(await store.write(address, users, revision))) return true;
    }
    return false;
  }
}

function ignoreStoreError(error: unknown): undefined {
  if (error instanceof RosterError) return undefined;
  throw error;
}

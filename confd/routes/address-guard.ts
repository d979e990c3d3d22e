/** Applies the rule for shared addresses with what the store knows, and records its decisions there. */
import { isDeepStrictEqual } from 'node:util';
import { del, guarded, put, unchanged } from '../../client/kv/txn.ts';
import { RosterError } from '../../core/errors.ts';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import type { CatalogInstance } from '../../model/holds/tracked-instance.ts';
import type { AddressHolders } from '../../model/routes/address-holders.ts';
import type { TakenAddress } from '../../model/routing-report.ts';
import { ADDRESS_USERS_PREFIX, parseAddressUsers, serializeAddressUsers } from '../../model/traffic/address-record.ts';
import type { Decision, DecisionStore } from './decision-store.ts';

/** Covers a failed call, the end of a grace period and a change to authentication. */
export const REFRESH_MS = 10_000;

const identify = ({ name, id, created }: CatalogInstance): string => `${name}/${id}/${created}`;
const identifyWrites = (instances: readonly CatalogInstance[]): string =>
  instances.map((each) => `${identify(each)}/${each.modified}/${each.held}`).join();

export interface AddressGuardOptions {
  readonly store: Pick<DecisionStore, 'write'>;
  /** Rejects with a RosterError. */
  readonly lookUpUsers: (instances: readonly CatalogInstance[]) => Promise<(string | undefined)[]>;
  /** Called when a refresh that no render waits for has changed a decision. */
  readonly onChange: () => void;
}

export class AddressGuard {
  readonly #holders: AddressHolders<CatalogInstance>;
  readonly #options: AddressGuardOptions;
  readonly #refreshTask: ScheduledTask;
  /** Keyed by address. `users` is undefined if the record is invalid. */
  readonly #records = new Map<string, { users: readonly string[] | undefined; modified: number }>();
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

  adopt(decisions: readonly Decision[], isList: boolean): void {
    if (isList) this.#records.clear();
    const own = decisions.filter(({ key }) => key.startsWith(ADDRESS_USERS_PREFIX));
    for (const { key, text, modified } of own) {
      const address = key.slice(ADDRESS_USERS_PREFIX.length);
      if (text === undefined) this.#records.delete(address);
      else this.#records.set(address, { users: parseAddressUsers(text), modified });
    }
    if (this.#attemptedWrites !== undefined && (isList || own.length > 0)) this.#refreshTask.runIn(0);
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
    const holders = this.#holders;
    const before = [this.#taken, holders.admitted];
    holders.adopt(Object.fromEntries([...this.#records].flatMap(([key, { users }]) => (users ? [[key, users]] : []))));
    const asked = holders.contenders;
    const found = asked.length === 0 ? [] : await this.#options.lookUpUsers(asked).catch(ignoreStoreError);
    // The store may have compacted the last write of a held instance.
    const findUser = (each: CatalogInstance): string | undefined => this.#users.get(identify(each));
    const keepUser = (each: CatalogInstance) => (found === undefined || each.held ? findUser(each) : undefined);
    this.#users = new Map(asked.map((each, at) => [identify(each), found?.[at] ?? keepUser(each)]));
    // Writes that arrived meanwhile get their turn in the background, so that they cannot hold up every render.
    this.#attemptedWrites = identifyWrites(holders.contenders);
    const isCurrent = this.#attemptedWrites === identifyWrites(asked);
    if (isCurrent) this.#taken = holders.decide(findUser, found !== undefined);
    if (isCurrent) await this.#record();
    else this.#refreshTask.runIn(0);
    if (asked.length > 0 || this.#recorded.size > 0) this.#refreshTask.runIn(REFRESH_MS);
    return !isDeepStrictEqual(before, [this.#taken, holders.admitted]);
  }

  async #record(): Promise<void> {
    const { admitted } = this.#holders;
    for (const address of Object.keys(admitted)) this.#recorded.add(address);
    const operations = [...this.#recorded].flatMap((address) => {
      const users = Object.hasOwn(admitted, address) ? admitted[address] : undefined;
      const { users: stored, modified = 0 } = this.#records.get(address) ?? {};
      if (users === undefined) this.#recorded.delete(address);
      if (isDeepStrictEqual(users, stored)) return [];
      const key = ADDRESS_USERS_PREFIX + address;
      return guarded(unchanged(key, modified), users ? put(key, Buffer.from(serializeAddressUsers(users))) : del(key));
    });
    await this.#options.store.write(operations);
  }
}

function ignoreStoreError(error: unknown): undefined {
  if (error instanceof RosterError) return undefined;
  throw error;
}

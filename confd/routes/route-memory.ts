/**
 * Remembers each route for an hour after its last instance has left, the owners of routes and the users of shared
 * addresses, also across restarts.
 */
import { readFile } from 'node:fs/promises';
import { ScheduledTask } from '../../lib/async/scheduled-task.ts';
import { replaceStateFile } from '../../lib/files/replace-file.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import { isObject, isRecordOf, isString, isStringList, isTime, parseObjectOrEmpty } from '../../model/json.ts';
import type { AddressUsers } from '../../model/routes/address-holders.ts';
import type { Claim } from '../../model/routes/claims.ts';
import type { StoredOwner } from '../../model/routes/ownership.ts';
import { formatRoute, formatRouteKey, parseRouteOrPlaceholder } from '../../model/routes/route.ts';
import { RETENTION_MS, type RetainedRoute } from '../../model/routes/table.ts';

interface RememberedRoute extends RetainedRoute {
  /** When the last instance left, in Unix milliseconds. */
  readonly leftMs: number | undefined;
}

function isStoredOwner(value: unknown): value is StoredOwner {
  if (!isObject(value)) return false;
  const { route, service, sinceMs, leftMs = 0, created, modified } = value;
  return (
    [route, service].every(isString) &&
    [sinceMs, leftMs].every(isTime) &&
    [created, modified].every(Number.isSafeInteger)
  );
}

export class RouteMemory {
  readonly #path: string | undefined;
  readonly #log: Logger;
  readonly #expiry: ScheduledTask;
  readonly #saver = new ScheduledTask(() => this.#save());
  #routes = new Map<string, RememberedRoute>();
  #addressUsers: AddressUsers = {};
  #owners: readonly StoredOwner[] = [];
  #savedText = '';
  #hasFailed = false;

  /** Without a `path`, nothing is saved. */
  constructor(path: string | undefined, log: Logger, onExpiry: () => void) {
    this.#path = path;
    this.#log = log;
    this.#expiry = new ScheduledTask(onExpiry, { unref: true });
  }

  /** Never rejects. Without its file, the renderer only forgets the routes that have no instances. */
  async load(): Promise<void> {
    this.#savedText = this.#path === undefined ? '' : await readFile(this.#path, 'utf8').catch(() => '');
    const { routes, addressUsers, owners } = parseObjectOrEmpty(this.#savedText);
    if (Array.isArray(owners)) this.#owners = owners.filter(isStoredOwner);
    if (isRecordOf(addressUsers, isStringList)) this.#addressUsers = addressUsers as AddressUsers;
    for (const { route: text, service, leftMs } of Array.isArray(routes) ? routes.filter(isObject) : []) {
      const route = parseRouteOrPlaceholder(isString(text) ? text : '');
      if (route === undefined || !isString(service)) continue;
      // The clock may have been set back.
      const clamped = typeof leftMs === 'number' ? Math.min(leftMs, Date.now()) : undefined;
      this.#routes.set(formatRouteKey(route), { route, service, leftMs: clamped });
    }
  }

  get addressUsers(): AddressUsers {
    return this.#addressUsers;
  }

  get owners(): readonly StoredOwner[] {
    return this.#owners;
  }

  setOwners(owners: readonly StoredOwner[]): void {
    this.#owners = owners;
    this.#saver.runIn(0);
  }

  /** The routes that had instances within the last hour. */
  list(): RetainedRoute[] {
    const nowMs = Date.now();
    return [...this.#routes.values()].filter(({ leftMs = nowMs }) => nowMs - leftMs < RETENTION_MS);
  }

  /** Replaces the memory with the routes of a table, whose limit therefore bounds it. */
  update(claims: readonly Claim[], addressUsers = this.#addressUsers): void {
    this.#addressUsers = addressUsers;
    const nowMs = Date.now();
    const previous = this.#routes;
    this.#routes = new Map();
    for (const { route, service, instances } of claims) {
      const key = formatRouteKey(route);
      const known = previous.get(key);
      const leftMs = instances.length > 0 ? undefined : (known?.leftMs ?? nowMs);
      // The table has such a route only for as long as its owner's record exists.
      if (leftMs !== undefined && (known?.service !== service || nowMs - leftMs >= RETENTION_MS)) continue;
      this.#routes.set(key, { route, service, leftMs });
      if (leftMs !== undefined) this.#expiry.runIn(leftMs + RETENTION_MS - nowMs);
    }
    this.#saver.runNow();
  }

  async close(): Promise<void> {
    await Promise.all([this.#expiry.close(), this.#saver.close()]);
    if (this.#routes.size > 0) await this.#save();
  }

  async #save(): Promise<void> {
    if (this.#path === undefined) return;
    const routes = [...this.#routes.values()].map((each) => ({ ...each, route: formatRoute(each.route) }));
    const text = `${JSON.stringify({ format: 1, routes, addressUsers: this.#addressUsers, owners: this.#owners })}\n`;
    if (text === this.#savedText) return;
    try {
      await replaceStateFile(this.#path, text);
      this.#savedText = text;
      this.#hasFailed = false;
    } catch (error) {
      const message = 'cannot save the routes, so a restart will forget those without instances; check --state-dir';
      if (!this.#hasFailed) this.#log.warn({ reason: toErrorMessage(error) }, message);
      this.#hasFailed = true;
    }
  }
}

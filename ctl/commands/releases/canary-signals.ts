/** Health signals that `--promote-after` uses in addition to the canaries' own reports. */
import { isDenial } from '../../../client/kv/denial.ts';
import { decodeUtf8, encodeUtf8 } from '../../../model/byte-text.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import type { Subscriber } from '../../../model/releases/subscribers.ts';
import { mergeRecords } from '../../../model/services/catalog.ts';
import type { Instance } from '../../../model/services/instance.ts';
import { DEFAULT_PREFIXES, type InstanceRecord, parseInstanceRecord } from '../../../model/services/layout.ts';
import { listEntries } from '../../../model/store.ts';
import { CommandError, type Context } from '../../context/context.ts';
import { sanitizeForTerminal } from '../../output/columns.ts';
import { openStore } from './releases.ts';

/** A new leader extends all leases by about one election timeout, which must not be mistaken for a renewal. */
const LEADER_CHANGE_GRACE_MS = 3_000;

/** Tracks the health checks of each canary's service on that canary's node. */
export class ServiceHealth {
  readonly #context: Context;
  /** Set by the flags, which take precedence over the canaries' reports. */
  readonly #service: string | false | undefined;
  /**
   * Maps each canary name to its instance ID or node and the highest instance count seen there. The count is needed
   * because the `address` layout omits failing instances.
   */
  readonly #canaries = new Map<string, { place: string; count: number }>();

  constructor(context: Context, service: string | false | undefined) {
    this.#context = context;
    this.#service = service;
  }

  /**
   * Returns a description of the failing instance for each unhealthy canary, keyed by name. Throws if a canary's health
   * is unknown.
   */
  async read(canaries: readonly Subscriber[]): Promise<Map<string, string>> {
    const services = new Map<string, Map<string, Instance[]>>();
    const unhealthy = new Map<string, string>();
    for (const { name, reporters } of canaries) {
      const service = this.#service ?? reporters.find((each) => each.service !== undefined)?.service;
      if (!service) continue;
      const byLocation = services.get(service) ?? (await this.#readService(service));
      services.set(service, byLocation);
      const known = this.#canaries.get(name);
      // Prefer the instance that the canary names, or is named after. Otherwise, any instance on its node could be the canary.
      const ids = [...reporters.flatMap(({ instances = [] }) => instances), name];
      const place =
        known?.place ?? [...ids, ...reporters.flatMap(({ node }) => node ?? [])].find((each) => byLocation.has(each));
      if (place === undefined) {
        if (byLocation.size > 0 || this.#service !== undefined)
          throw unknownHealthError(`canary ${name} has no registered instance of the service ${service}`);
        this.#context.warnOnce(
          `Warning: the service ${sanitizeForTerminal(service)} is not registered, so it has no health checks to monitor`,
        );
        continue;
      }
      const instances = byLocation.get(place) ?? [];
      const count = Math.max(instances.length, known?.count ?? 0);
      this.#canaries.set(name, { place, count });
      const failing = instances.find(({ state }) => state === 'failing' || state === 'starting');
      if (failing !== undefined) unhealthy.set(name, `instance ${failing.id} of ${service}`);
      else if (instances.length < count) unhealthy.set(name, `an instance of ${service} on ${place}`);
    }
    return unhealthy;
  }

  /** Returns the service's instances, indexed by both node and ID. */
  async #readService(service: string): Promise<Map<string, Instance[]>> {
    const records: InstanceRecord[] = [];
    for (const root of [DEFAULT_PREFIXES.address, DEFAULT_PREFIXES.json]) {
      const entries = await listEntries(openStore(this.#context), encodeUtf8(`${root}/${service}/`)).catch(
        (error: unknown) => {
          throw isDenial(error) ? unknownHealthError(error.message) : error;
        },
      );
      for (const { key, value } of entries) {
        const record = parseInstanceRecord(decodeUtf8(key.slice(root.length + 1)) ?? '', decodeUtf8(value) ?? '');
        if (!(record instanceof InvalidRecord)) records.push(record);
      }
    }
    const byLocation = new Map<string, Instance[]>();
    for (const { instance } of mergeRecords(records)) {
      for (const location of new Set([instance.id, instance.node ?? instance.id]))
        byLocation.set(location, [...(byLocation.get(location) ?? []), instance]);
    }
    return byLocation;
  }
}

function unknownHealthError(reason: string): CommandError {
  const failure = new CommandError(
    `aborting the canary, because its health is unknown: ${sanitizeForTerminal(reason)}`,
  );
  failure.hint =
    "a canary must have its agent's hostname or its instance's ID; to rely on other signals, add --no-service";
  return failure;
}

/**
 * A killed process's report remains until its lease expires, so only a lease renewal proves that the process is alive.
 */
export class CanaryLivenessTracker {
  readonly #context: Context;
  /** Lower bound on the last renewal time of each lease. */
  readonly #lastRenewalMsByLease = new Map<bigint, number>();
  #term: number | undefined;
  #trustedFromMs = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  async isAliveSince(canaries: readonly Subscriber[], sinceMs: number): Promise<boolean> {
    const { client, call } = this.#context;
    const leases = new Set(canaries.flatMap(({ reporters }) => reporters.map(({ leaseId }) => leaseId)));
    // A script may write its report without a lease.
    leases.delete(0n);
    const isProven = (lease: bigint): boolean => (this.#lastRenewalMsByLease.get(lease) ?? 0) >= sinceMs;
    for (const lease of leases) {
      if (isProven(lease)) continue;
      const requestedMs = performance.now();
      const { TTL, grantedTTL, header } = await client.leaseTimeToLive(lease, call);
      if (this.#term !== undefined && header?.raft_term !== this.#term)
        this.#trustedFromMs = requestedMs + LEADER_CHANGE_GRACE_MS;
      this.#term = header?.raft_term;
      const renewedMs = requestedMs - 1_000 * (Number(grantedTTL) - Number(TTL));
      if (TTL > 0 && renewedMs >= this.#trustedFromMs) this.#lastRenewalMsByLease.set(lease, renewedMs);
    }
    return [...leases].every(isProven);
  }
}

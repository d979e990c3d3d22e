/**
 * Writes hold markers for the agent's usable instances, so that readers can hold them if they expire. A marker failure
 * never blocks registration.
 */

import type { CallOptions } from '../../client/kv/api.ts';
import { isDenial } from '../../client/kv/denial.ts';
import { ignoreRejection, releaseAddresses } from '../../client/registration/address-claims.ts';
import type { MarkedInstance } from '../../client/registration/marker-contents.ts';
import { type MarkerClient, MarkerWriter } from '../../client/registration/marker-writer.ts';
import { isPermanent } from '../../core/errors.ts';
import type { Logger } from '../../lib/log/log.ts';
import { isUsable } from '../../model/services/catalog.ts';
import { HOLDS_PREFIX } from '../../model/services/hold-marker.ts';
import type { LayoutEntry } from '../layouts/entries.ts';
import { type AgentService, fullName } from '../service/service.ts';
import { type PreviousValues, pickChanged } from '../service/tracked-map.ts';
import type { StoredPair } from './plan.ts';
import { describeStoreError } from './store-errors.ts';

type DesiredEntries = ReadonlyMap<string, LayoutEntry>;
type StoredEntries = ReadonlyMap<string, StoredPair>;

export interface MarkerOptions {
  readonly client: MarkerClient;
  /** Stays the same across restarts. */
  readonly writer: string;
  /**
   * True if the instances are meant to expire. They get no markers and only release existing holds on their addresses.
   */
  readonly isTransient?: boolean | undefined;
  /** A replica's first pass deletes the previous leader's instances, so their markers must be retracted first. */
  readonly isReplica?: boolean;
  readonly readDigest?: (() => string | undefined) | undefined;
}

export interface MarkerEvents {
  /** Called when the store has lost acknowledged writes. */
  onReset(): void;
  /** Called when the markers need to be republished. */
  onRetry(): void;
}

interface Pass {
  readonly isComplete: boolean;
  /** The only keys that have changed since the previous pass, which succeeded. */
  readonly changes?: PreviousValues<LayoutEntry> | undefined;
}

const needsMarker = ({ service, layout }: LayoutEntry, pair: StoredPair | undefined): boolean =>
  layout.kind !== undefined && isUsable(service) && !pair?.yielded;

/** Methods reject if the store is unreachable, so that the reconciler retries them in order. */
export class Markers {
  readonly #createWriter: () => MarkerWriter;
  #writer: MarkerWriter;
  readonly #log: Logger;
  readonly #onRetry: () => void;
  /** After a rejection, only the periodic verification retries publishing. */
  #isRejected = false;
  /** True if a complete pass has started but has not yet published its markers. */
  #isOverdue: boolean;
  /** How far the latest pass got. Unless it published, the next pass compares every marker. */
  #progress: 'started' | 'retracted' | 'published' = 'started';
  readonly #isReplica: boolean;
  readonly #readDigest: MarkerOptions['readDigest'];
  readonly #transientClient: MarkerClient | undefined;

  constructor(
    { client, writer, isTransient, isReplica = false, readDigest }: MarkerOptions,
    log: Logger,
    { onReset, onRetry }: MarkerEvents,
  ) {
    const onDuplicates = (names: readonly string[]): void =>
      log.warn(
        { count: names.length, example: names[0] },
        'another agent has registered the same addresses under other IDs; after a rename, repeat drains and weight overrides',
      );
    this.#createWriter = () => new MarkerWriter(client, writer, { onReset, onDuplicates });
    this.#writer = this.#createWriter();
    this.#transientClient = isTransient ? client : undefined;
    this.#isOverdue = isReplica;
    this.#isReplica = isReplica;
    this.#readDigest = readDigest;
    this.#log = log;
    this.#onRetry = onRetry;
  }

  get sentinelKey(): string | undefined {
    return this.#writer.sentinelKey;
  }

  /** Runs before any instance is removed or marked as unusable. */
  async retract(
    desired: DesiredEntries,
    stored: StoredEntries,
    { isComplete, changes: passChanges }: Pass,
    options: CallOptions,
  ): Promise<void> {
    if (this.#transientClient !== undefined) return;
    const changes = this.#progress === 'published' && !this.#isOverdue ? passChanges : undefined;
    this.#progress = 'started';
    const usable = new Set<string>();
    let last: AgentService | undefined;
    for (const entry of pickChanged(desired, changes).values()) {
      // This loop delays every removal, so skip the remaining layouts of an instance that is already counted.
      if (entry.service === last || !needsMarker(entry, stored.get(entry.key))) continue;
      last = entry.service;
      usable.add(fullName(last));
    }
    await this.#tolerateRejection(async () => {
      await this.#writer.retract(usable, options, changes && listChangedNames(desired, changes));
      if (isComplete && this.#isOverdue) await this.#writer.retractInherited(usable, options);
      this.#progress = 'retracted';
    });
    this.#isOverdue ||= isComplete;
  }

  async verify(options: CallOptions): Promise<void> {
    await this.#tolerateRejection(() => this.#writer.verify(options));
  }

  /** Runs after the instances are written. With `isComplete`, also deletes markers left by a previous run. */
  async publish(
    desired: DesiredEntries,
    stored: StoredEntries,
    { isComplete, isVerifying, changes }: Pass & { readonly isVerifying: boolean },
    options: CallOptions,
  ): Promise<void> {
    if (this.#isRejected && !isVerifying) return;
    if (this.#transientClient !== undefined) {
      await releaseAddresses(this.#transientClient, this.#findUsableInstances(desired, stored), options).catch(
        ignoreRejection,
      );
      return;
    }
    await this.#tolerateRejection(async () => {
      this.#writer.setDigest(this.#readDigest?.());
      const instances = this.#findUsableInstances(pickChanged(desired, changes), stored);
      const names = changes && listChangedNames(desired, changes);
      if (!(await this.#writer.publish(instances, isComplete, options, names))) this.#onRetry();
      else if (this.#progress === 'retracted') this.#progress = 'published';
      this.#isRejected = false;
      if (isComplete) this.#isOverdue = false;
    });
  }

  async release(options: CallOptions): Promise<void> {
    if (this.#isOverdue) await this.#tolerateRejection(() => this.#writer.retractInherited(new Set(), options));
    await this.#tolerateRejection(() => this.#writer.release(options));
  }

  /**
   * Switches to a new lease, because a marker that can no longer be deleted would block updates to the other markers.
   */
  rotateLease(): void {
    this.#writer.close();
    this.#writer = this.#createWriter();
    this.#isRejected = false;
  }

  close(): void {
    this.#writer.close();
  }

  #findUsableInstances(desired: DesiredEntries, stored: StoredEntries): Map<string, MarkedInstance> {
    const usable = new Map<string, MarkedInstance & { leases: Map<string, bigint> }>();
    for (const entry of desired.values()) {
      const { key, service, layout } = entry;
      const pair = stored.get(key);
      if (!needsMarker(entry, pair)) continue;
      const { ip, port, protocol, attrs } = service;
      const name = fullName(service);
      const remoteNode = this.#isReplica ? service.node : undefined;
      const instance = usable.get(name) ?? { ip, port, protocol, attrs, remoteNode, leases: new Map() };
      usable.set(name, instance);
      if (pair !== undefined) instance.leases.set(layout.root, pair.lease);
    }
    return usable;
  }

  async #tolerateRejection(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!isPermanent(error)) throw error;
      const reason = isDenial(error)
        ? `permission denied: the user needs readwrite permission on ${HOLDS_PREFIX}`
        : describeStoreError(error);
      this.#log[this.#isRejected ? 'debug' : 'warn'](
        { reason },
        "cannot write hold markers; this agent's instances are registered, but have no outage protection",
      );
      this.#isRejected = true;
    }
  }
}

/** Lists the instances that have or had one of the changed keys. */
function listChangedNames(desired: DesiredEntries, changes: PreviousValues<LayoutEntry>): Set<string> {
  const entries = [...changes.values(), ...pickChanged(desired, changes).values()];
  return new Set(entries.flatMap((entry) => (entry === undefined ? [] : fullName(entry.service))));
}

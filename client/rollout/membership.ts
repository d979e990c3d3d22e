/**
 * Maintains an instance's member record in its group, plus a copy under each of its other prefixes so that their
 * publishers can see it.
 */
import type { Stamps } from '../../model/rollouts/change.ts';
import {
  formatGroupPrefix,
  formatRecord,
  type GroupName,
  type Member,
  SECTIONS,
} from '../../model/rollouts/records.ts';
import { SubscriberKey } from '../config/subscriber-key.ts';
import type { EtcdClient } from '../kv/api.ts';
import type { DesiredKeys } from '../presence/lease-writer.ts';

export interface MemberStatus extends Pick<Member, 'state' | 'stamps' | 'reason' | 'halt'> {
  readonly releases: Readonly<Record<string, number>>;
  /** Whether healthy instances should yield to this one. */
  readonly isUnhealthy: boolean;
}

class MemberKey extends SubscriberKey {
  #isUnhealthy = false;
  readonly #markerPrefix: string;

  constructor(client: EtcdClient, name: GroupName, instance: string) {
    super(client, formatGroupPrefix(name) + SECTIONS.members + encodeURIComponent(instance));
    this.#markerPrefix = formatGroupPrefix(name) + SECTIONS.unhealthy;
  }

  get name(): string {
    return this.key.slice(this.key.lastIndexOf('/') + 1);
  }

  setUnhealthy(isUnhealthy: boolean): void {
    if (isUnhealthy === this.#isUnhealthy) return;
    this.#isUnhealthy = isUnhealthy;
    this.reconcile();
  }

  protected override wanted(): DesiredKeys {
    const pairs = new Map(super.wanted());
    if (this.#isUnhealthy) pairs.set(this.#markerPrefix + this.name, Buffer.from(formatRecord(undefined)));
    return pairs;
  }
}

export class Membership {
  readonly #name: GroupName;
  readonly #instance: string;
  readonly #memberKey: MemberKey;
  /** Keyed by prefix, including the group's own prefix. */
  readonly #keys = new Map<string, SubscriberKey>();

  constructor(client: EtcdClient, name: GroupName, prefixes: readonly string[], instance: string) {
    this.#name = name;
    this.#instance = instance;
    this.#memberKey = new MemberKey(client, name, instance);
    for (const prefix of prefixes) {
      const copy = formatGroupPrefix({ ...name, prefix }) + SECTIONS.readers + encodeURIComponent(instance);
      this.#keys.set(prefix, prefix === name.prefix ? this.#memberKey : new SubscriberKey(client, copy));
    }
  }

  /** The last segment of the member key. It has a suffix if another process uses the same instance name. */
  get keyName(): string {
    return this.#memberKey.name;
  }

  update({ releases, isUnhealthy, stamps, ...status }: MemberStatus): void {
    for (const [prefix, key] of this.#keys) {
      const release = Object.entries(releases).find(([released]) => prefix.startsWith(released))?.[1];
      const rollout = {
        ...this.#name,
        instance: this.#instance,
        ...status,
        stamps: selectStamps(stamps, prefix),
        release,
      };
      key.update({ runs: 0, labels: {}, node: '', rollout });
    }
    this.#memberKey.setUnhealthy(isUnhealthy);
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#keys.values(), (key) => key.close()));
  }
}

function selectStamps(stamps: Stamps, prefix: string): Stamps {
  return Object.fromEntries(Object.entries(stamps).filter(([range]) => range === prefix || `${range}/` === prefix));
}

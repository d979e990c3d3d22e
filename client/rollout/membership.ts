/**
 * Maintains an instance's member record in its group, plus a copy under each of its other prefixes so that their
 * publishers can see it.
 */
import { hasCauseOutside, type Stamps } from '../../model/rollouts/change.ts';
import {
  formatGroupPrefix,
  formatRecord,
  type GroupName,
  type HaltSummary,
  SECTIONS,
  type StoredHalt,
} from '../../model/rollouts/records.ts';
import { SubscriberKey } from '../config/subscriber-key.ts';
import type { EtcdClient } from '../kv/api.ts';
import type { DesiredKeys } from '../presence/lease-writer.ts';
import type { Visibility } from './group-reader.ts';
import type { RolloutMemberStatus } from './member-status.ts';

/** Markers let others count a member's condition without reading its record. */
type Markers = readonly (readonly [directory: string, value: string])[];

class MemberKey extends SubscriberKey {
  #markers: Markers = [];
  readonly #root: string;

  constructor(client: EtcdClient, name: GroupName, instance: string) {
    super(client, formatGroupPrefix(name) + SECTIONS.members + encodeURIComponent(instance));
    this.#root = formatGroupPrefix(name);
  }

  get name(): string {
    return this.key.slice(this.key.lastIndexOf('/') + 1);
  }

  setMarkers(markers: Markers): void {
    if (markers.join() === this.#markers.join()) return;
    this.#markers = markers;
    this.reconcile();
  }

  protected override wanted(): DesiredKeys {
    const pairs = new Map(super.wanted());
    for (const [directory, value] of this.#markers) pairs.set(this.#root + directory + this.name, Buffer.from(value));
    return pairs;
  }
}

export class RolloutMembership {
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

  update(member: RolloutMemberStatus, { unpausable, readsFindings }: Visibility): void {
    const { releases, runningReleases, isUnhealthy, blockedTurn, stamps, halt, ...status } = member;
    for (const [prefix, key] of this.#keys) {
      const rollout = {
        ...this.#name,
        instance: this.#instance,
        ...status,
        halt: halt && summarizeHalt(halt, prefix),
        stamps: selectStamps(stamps, prefix),
        release: selectRelease(releases, prefix),
        runs: selectRelease(runningReleases, prefix),
        ...(unpausable.some((each) => prefix.startsWith(each)) && { ignoresPause: true }),
        ...(readsFindings && { readsFindings }),
      };
      key.update({ runs: 0, labels: {}, node: '', rollout });
    }
    this.#memberKey.setMarkers([
      ...(isUnhealthy ? [[SECTIONS.unhealthy, formatRecord(undefined)] as const] : []),
      ...(blockedTurn ? [[SECTIONS.blocked, formatRecord(blockedTurn)] as const] : []),
    ]);
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#keys.values(), (key) => key.close()));
  }
}

/** Omits the changes, which describe the instance's other prefixes. */
function summarizeHalt(halt: StoredHalt, prefix: string): HaltSummary {
  const { instance, reason, revision, log, pause, isFinding } = halt;
  return { instance, reason, revision, log, pause, isFinding, hasOtherCause: hasCauseOutside(halt, prefix) };
}

const selectRelease = (releases: RolloutMemberStatus['releases'], prefix: string): number | undefined =>
  Object.entries(releases).find(([released]) => prefix.startsWith(released))?.[1];

function selectStamps(stamps: Stamps, prefix: string): Stamps {
  return Object.fromEntries(Object.entries(stamps).filter(([range]) => range === prefix || `${range}/` === prefix));
}

/**
 * Reports to the cluster what only this member can observe about credentials: their approximate last use, whether a
 * claimed host is still alive (core/auth/enrollment.ts), and on the leader, which records to collect.
 *
 * A use is a request or a message on a stream. An open stream alone is not, because it can outlive its host by hours.
 */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { isCollectable } from '../../../core/auth/credential-rules.ts';
import { CREDENTIALS_MIN_VERSION } from '../../../core/membership/feature-versions.ts';
import { INTERNAL_REQUESTER } from '../../../core/node/components.ts';
import type { Node } from '../../../core/node/node.ts';
import type { ByteString } from '../../../core/util/bytes.ts';
import type { NameClaim } from '../../../core/wire/credentials.ts';
import type { CredentialReport, IdleReport } from '../../../core/wire/stored.ts';

const MINUTE_MS = 60_000;
/** How long a host must be silent before it can lose its name. */
export const HOST_IDLE_MS: number = MINUTE_MS;
/** A use is reported only if the recorded one is this old. */
export const USE_RESOLUTION_MS: number = 60 * MINUTE_MS;
/** Minimum intervals between reports of uses, and between those that include a credential's first use. */
export const USE_REPORT_MS: number = 5 * MINUTE_MS;
export const FIRST_USE_REPORT_MS = 5000;
/**
 * A leader collects a record only after it has found it collectable for this long. If its clock has jumped ahead, or the
 * store was restored from an old snapshot, every host that is running gets reported in the meantime.
 */
export const COLLECTION_DELAY_MS: number = 3 * USE_RESOLUTION_MS;
const COLLECTION_SCAN_MS = 10 * MINUTE_MS;
/** A longer gap between ticks means that the process was frozen and could not have seen any use. */
const TICK_GAP_MS_MAX = 5000;
/** Maximum length of each list in a report. */
const REPORT_ITEMS_MAX = 1000;

export interface CredentialUsageOptions {
  readonly node: Pick<Node, 'propose' | 'status' | 'hasLiveLeader'>;
  readonly machine: Pick<StateMachine, 'auth' | 'allMembersSupport'>;
  /** Must be monotonic. */
  readonly clock: { nowMs(): number };
  readonly wallClock: { nowMs(): number };
}

export class CredentialUsage {
  readonly #options: CredentialUsageOptions;
  /** All times are from the monotonic clock. */
  readonly #lastUses = new Map<ByteString, number>();
  readonly #unreported = new Set<ByteString>();
  /** When this member first saw each claim. */
  readonly #claims = new Map<ByteString, { readonly index: number; readonly sinceMs: number }>();
  #collectableSince = new Map<ByteString, number>();
  #hasFirstUse = false;
  #isReporting = false;
  #term = 0;
  #tickedMs = Number.NEGATIVE_INFINITY;
  #reportedMs = Number.NEGATIVE_INFINITY;
  #scannedMs = Number.NEGATIVE_INFINITY;
  /** Since when this member has been running under the same leader, with authentication enabled. */
  #stableSinceMs = 0;

  constructor(options: CredentialUsageOptions) {
    this.#options = options;
  }

  recordUse(hash: ByteString): void {
    const { machine, clock, wallClock } = this.#options;
    const credential = machine.auth.credentials.get(hash);
    if (credential === undefined) return;
    this.#lastUses.set(hash, clock.nowMs());
    // The recorded use is in the future if the leader's clock is ahead.
    if (Math.abs(wallClock.nowMs() - credential.used_ms) < USE_RESOLUTION_MS) return;
    this.#unreported.add(hash);
    if (credential.used_ms === 0) this.#hasFirstUse = true;
  }

  /** Must be called a few times per second. */
  tick(): void {
    const { node, machine, clock } = this.#options;
    const now = clock.nowMs();
    const { id, term, isLeader } = node.status();
    // While authentication is disabled, callers are not identified, so every host would seem idle.
    const isObserving = node.hasLiveLeader && machine.auth.enabled;
    if (!isObserving || term !== this.#term || now - this.#tickedMs > TICK_GAP_MS_MAX) {
      this.#stableSinceMs = now;
      this.#collectableSince.clear();
    }
    this.#term = term;
    this.#tickedMs = now;
    if (!isObserving || this.#isReporting || !machine.allMembersSupport(CREDENTIALS_MIN_VERSION)) return;
    const { used, idle } = this.#answerClaims(id, now);
    this.#report({
      member: id,
      used: [...used, ...this.#takeUses(now)],
      idle,
      collect: this.#scan(now, isLeader),
    });
  }

  /** A lost report is harmless: claims are answered again, and the next use is reported. */
  #report(report: CredentialReport): void {
    if (report.used.length + report.idle.length + report.collect.length === 0) return;
    this.#isReporting = true;
    this.#options.node.propose({ credential_change: { report }, requester: INTERNAL_REQUESTER }, () => {
      this.#isReporting = false;
    });
  }

  #takeUses(now: number): ByteString[] {
    const intervalMs = this.#hasFirstUse ? FIRST_USE_REPORT_MS : USE_REPORT_MS;
    if (this.#unreported.size === 0 || now - this.#reportedMs < intervalMs) return [];
    const hashes = [...this.#unreported].slice(0, REPORT_ITEMS_MAX);
    for (const hash of hashes) this.#unreported.delete(hash);
    if (this.#unreported.size === 0) {
      this.#reportedMs = now;
      this.#hasFirstUse = false;
    }
    return hashes;
  }

  #answerClaims(member: bigint, now: number): Pick<CredentialReport, 'used' | 'idle'> {
    const { claimed } = this.#options.machine.auth.credentials;
    for (const hash of this.#claims.keys()) if (!claimed.has(hash)) this.#claims.delete(hash);
    const used: ByteString[] = [];
    const idle: IdleReport[] = [];
    for (const [hash, host] of claimed) {
      const claim = host.claim!;
      const claimedMs = this.#trackClaim(hash, claim, now);
      const usedMs = this.#lastUses.get(hash) ?? Number.NEGATIVE_INFINITY;
      if (usedMs >= claimedMs) used.push(hash);
      else if (!claim.is_granted && now - Math.max(usedMs, this.#stableSinceMs) >= HOST_IDLE_MS) {
        // Other members may have seen the claim a little later.
        const has_waited = now - claimedMs >= HOST_IDLE_MS + TICK_GAP_MS_MAX;
        if (has_waited || !claim.idle_members.includes(member))
          idle.push({ hash, claim_index: claim.index, has_waited });
      }
    }
    return { used: used.slice(0, REPORT_ITEMS_MAX), idle: idle.slice(0, REPORT_ITEMS_MAX) };
  }

  /** Returns when this member first saw the claim. */
  #trackClaim(hash: ByteString, { index }: NameClaim, now: number): number {
    const known = this.#claims.get(hash);
    if (known?.index === index) return known.sinceMs;
    this.#claims.set(hash, { index, sinceMs: now });
    return now;
  }

  /** Forgets deleted credentials, and on the leader, returns the ones to collect. */
  #scan(now: number, isLeader: boolean): ByteString[] {
    if (now - this.#scannedMs < COLLECTION_SCAN_MS) return [];
    this.#scannedMs = now;
    const { credentials } = this.#options.machine.auth;
    for (const hash of this.#lastUses.keys()) if (credentials.get(hash) === undefined) this.#lastUses.delete(hash);
    const timeMs = this.#options.wallClock.nowMs();
    const collectable = isLeader ? credentials.filter((each) => isCollectable(each, timeMs)) : [];
    const since = new Map(collectable.map(({ hash }) => [hash, this.#collectableSince.get(hash) ?? now]));
    this.#collectableSince = since;
    return [...since.keys()].filter((hash) => now - since.get(hash)! >= COLLECTION_DELAY_MS).slice(0, REPORT_ITEMS_MAX);
  }
}

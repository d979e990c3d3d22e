/**
 * Peer addresses: the peer URLs from the applied membership, plus the URLs that members announce when they connect. A
 * member that was offline does not know about members added in the meantime, but must still respond to them, because
 * one of them may be the leader.
 */

/** A member and its peer URLs, which are tried in turn. */
export interface PeerAddress {
  readonly id: bigint;
  readonly peerUrls: readonly string[];
}

/** An announced address is dropped this long after the member was last connected. */
export const ANNOUNCEMENT_TTL_MS = 10_000;

interface Announcement {
  readonly urls: readonly string[];
  lastSeenMs: number;
}

export class AddressBook {
  readonly #selfId: bigint;
  readonly #unknownPeersMax: number;
  #members = new Map<bigint, readonly string[]>();
  #removedIds: ReadonlySet<bigint> = new Set();
  readonly #announcements = new Map<bigint, Announcement>();

  /**
   * `unknownPeersMax` limits how many peers outside the membership can have an announced address. Additional
   * announcements are ignored.
   */
  constructor(self: bigint, unknownPeersMax: number) {
    this.#selfId = self;
    this.#unknownPeersMax = unknownPeersMax;
  }

  /** Sets the current members and the IDs of all members that have ever been removed. */
  setMembers(members: readonly PeerAddress[], removed: ReadonlySet<bigint>): void {
    this.#members = new Map(members.map(({ id, peerUrls }) => [id, peerUrls]));
    this.#removedIds = new Set(removed);
    for (const id of this.#announcements.keys()) if (removed.has(id)) this.#announcements.delete(id);
  }

  /**
   * Records that member `id` is connected and announces `urls`. Call periodically while the connection is open. Returns
   * true if {@link addresses} changed.
   */
  recordAnnouncement(id: bigint, urls: readonly string[], nowMs: number): boolean {
    if (id === this.#selfId || urls.length === 0 || this.#removedIds.has(id)) return false;
    const previous = this.#announcements.get(id);
    if (previous !== undefined && previous.urls.join() === urls.join()) {
      previous.lastSeenMs = nowMs;
      return false;
    }
    if (previous === undefined && !this.#members.has(id) && this.#unknownPeerCount >= this.#unknownPeersMax)
      return false;
    this.#announcements.set(id, { urls: [...urls], lastSeenMs: nowMs });
    return true;
  }

  /**
   * Drops the announcements of members that have not been connected for {@link ANNOUNCEMENT_TTL_MS}. Returns true if
   * any were dropped.
   */
  expire(nowMs: number): boolean {
    const { size } = this.#announcements;
    for (const [id, { lastSeenMs }] of this.#announcements) {
      if (nowMs - lastSeenMs > ANNOUNCEMENT_TTL_MS) this.#announcements.delete(id);
    }
    return this.#announcements.size < size;
  }

  /**
   * All known peer addresses. Membership URLs come first, with announced URLs as a fallback, because a stale membership
   * may list an address that the member no longer uses.
   */
  get addresses(): PeerAddress[] {
    const ids = new Set([...this.#members.keys(), ...this.#announcements.keys()]);
    return [...ids].map((id) => {
      const urls = [...(this.#members.get(id) ?? []), ...(this.#announcements.get(id)?.urls ?? [])];
      return { id, peerUrls: [...new Set(urls)] };
    });
  }

  get #unknownPeerCount(): number {
    return [...this.#announcements.keys()].filter((id) => !this.#members.has(id)).length;
  }
}

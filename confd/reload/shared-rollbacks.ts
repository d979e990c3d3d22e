/**
 * Tracks resources that were rolled back together. Any of them may have caused the failure, so the recovery of one is a
 * reason to retry the others.
 */
export class SharedRollbacks<Member> {
  /** For each member that was rolled back, the members that may have caused it, including itself. */
  readonly #suspects = new Map<Member, readonly Member[]>();
  readonly #retrying = new Set<Member>();

  /** A failed retry adds no suspects. Otherwise, steady changes to a healthy member would trigger retries forever. */
  record(members: readonly Member[]): void {
    for (const member of members) if (!this.#retrying.delete(member)) this.#suspects.set(member, members);
  }

  /** Returns the members that have fewer suspects than at the last call. */
  takeRetries(hasRecovered: (member: Member) => boolean): Member[] {
    const recovered = new Set([...this.#suspects.keys()].filter(hasRecovered));
    if (recovered.size === 0) return [];
    for (const member of recovered) {
      this.#suspects.delete(member);
      this.#retrying.delete(member);
    }
    const retries: Member[] = [];
    for (const [member, suspects] of this.#suspects) {
      const remaining = suspects.filter((suspect) => !recovered.has(suspect));
      if (remaining.length === suspects.length) continue;
      this.#suspects.set(member, remaining);
      this.#retrying.add(member);
      retries.push(member);
    }
    return retries;
  }
}

/**
 * Maps peer URLs to members, as DNS, routers and listeners do for real processes. Also keeps the latest list of
 * members, which a joining member gets from the operator.
 */
import type { Member as MemberRow } from '../../../core/wire/messages.ts';

export class Places {
  /** The URLs on which each member listens, the newest last. */
  readonly #open = new Map<bigint, string[]>();
  #latest: readonly MemberRow[] = [];
  #latestIndex = -1;

  /** The member also listens on `url` from now on. */
  open(id: bigint, url: string): void {
    const urls = this.#open.get(id) ?? [];
    if (!urls.includes(url)) this.#open.set(id, [...urls, url]);
  }

  close(id: bigint, url: string): void {
    const urls = this.#open.get(id) ?? [];
    this.#open.set(
      id,
      urls.filter((other) => other !== url),
    );
  }

  /** The URLs on which the member listens. */
  of(id: bigint): readonly string[] {
    return this.#open.get(id) ?? [];
  }

  leadsTo(urls: readonly string[], id: bigint): boolean {
    return this.of(id).some((url) => urls.includes(url));
  }

  /** Records the list of members that a member has after `appliedIndex` entries. */
  listed(members: readonly MemberRow[], appliedIndex: number): void {
    if (appliedIndex < this.#latestIndex || members.length === 0) return;
    this.#latest = members;
    this.#latestIndex = appliedIndex;
  }

  get latest(): readonly MemberRow[] {
    return this.#latest;
  }
}

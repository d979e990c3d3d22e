/**
 * Maps peer URLs to members, standing in for DNS, routing and listeners. Also tracks the latest member list, which the
 * operator passes to a joining member.
 */
import type { Member as MemberRow } from '../../../core/wire/messages.ts';

export class Places {
  /** The URLs that each member listens on, newest last. */
  readonly #open = new Map<bigint, string[]>();
  #latest: readonly MemberRow[] = [];
  #latestIndex = -1;

  /** Adds `url` to the URLs that the member listens on. */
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

  /** Returns the URLs that the member listens on. */
  of(id: bigint): readonly string[] {
    return this.#open.get(id) ?? [];
  }

  leadsTo(urls: readonly string[], id: bigint): boolean {
    return this.of(id).some((url) => urls.includes(url));
  }

  /** Records the member list as of `appliedIndex`. */
  listed(members: readonly MemberRow[], appliedIndex: number): void {
    if (appliedIndex < this.#latestIndex || members.length === 0) return;
    this.#latest = members;
    this.#latestIndex = appliedIndex;
  }

  get latest(): readonly MemberRow[] {
    return this.#latest;
  }
}

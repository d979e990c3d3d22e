/**
 * Maps peer URLs to members, standing in for DNS, routing and listeners. Also tracks the latest member list, which the
 * operator passes to a joining member.
 */
import type { Member as MemberRow } from '../../../core/wire/messages.ts';

export class PeerDirectory {
  /** The URLs that each member listens on, newest last. */
  readonly #listenUrls = new Map<bigint, string[]>();
  #latestMembers: readonly MemberRow[] = [];
  #latestIndex = -1;

  /** Adds `url` to the URLs that the member listens on. */
  open(id: bigint, url: string): void {
    const urls = this.#listenUrls.get(id) ?? [];
    if (!urls.includes(url)) this.#listenUrls.set(id, [...urls, url]);
  }

  close(id: bigint, url: string): void {
    const urls = this.#listenUrls.get(id) ?? [];
    this.#listenUrls.set(
      id,
      urls.filter((other) => other !== url),
    );
  }

  /** Returns the URLs that the member listens on. */
  listUrls(id: bigint): readonly string[] {
    return this.#listenUrls.get(id) ?? [];
  }

  routesTo(urls: readonly string[], id: bigint): boolean {
    return this.listUrls(id).some((url) => urls.includes(url));
  }

  /** Records the member list as of `appliedIndex`. */
  recordMembers(members: readonly MemberRow[], appliedIndex: number): void {
    if (appliedIndex < this.#latestIndex || members.length === 0) return;
    this.#latestMembers = members;
    this.#latestIndex = appliedIndex;
  }

  get latestMembers(): readonly MemberRow[] {
    return this.#latestMembers;
  }
}

/**
 * Enforces `roster tls revoke` on new and open connections. The cluster revokes by common name and start of validity,
 * because nothing records the serial numbers of certificates whose files have been replaced.
 */
import type { PeerCertificate, TLSSocket } from 'node:tls';

/** Returns the Unix time in seconds before which a certificate for `name` must have become valid to be revoked. */
export type FindCutoff = (name: string) => number | undefined;

export const REVOKED_REASON = 'the client certificate was revoked with roster tls revoke';

interface Holder {
  readonly names: readonly string[];
  readonly validFromSeconds: number;
  readonly onRevoked: () => void;
}

export class RevokedNames {
  readonly #findCutoff: FindCutoff;
  /** Bounded by the listeners' connection limits. */
  readonly #holders = new Set<Holder>();

  constructor(findCutoff: FindCutoff) {
    this.#findCutoff = findCutoff;
  }

  /** Returns false if the certificate is revoked. Otherwise, calls `onRevoked` if that changes while `socket` is open. */
  admit(socket: TLSSocket, { subject, valid_from }: PeerCertificate, onRevoked: () => void): boolean {
    // A subject can have any number of common names.
    const names = [subject?.CN ?? []].flat();
    const holder = { names, validFromSeconds: Date.parse(valid_from) / 1000, onRevoked };
    if (this.#isRevoked(holder)) return false;
    if (names.length === 0 || socket.destroyed) return true;
    this.#holders.add(holder);
    socket.once('close', () => this.#holders.delete(holder));
    return true;
  }

  /** Must be called whenever the cutoffs change. */
  recheck(): void {
    for (const holder of this.#holders) {
      if (!this.#isRevoked(holder)) continue;
      this.#holders.delete(holder);
      holder.onRevoked();
    }
  }

  #isRevoked({ names, validFromSeconds }: Holder): boolean {
    return names.some((name) => {
      const cutoff = this.#findCutoff(name);
      // An unparsable date counts as revoked.
      return cutoff !== undefined && !(validFromSeconds >= cutoff);
    });
  }
}

/**
 * The replicated tokens, host credentials and revocations, with their indexes. They are outside the auth revision, so
 * enrolling a fleet clears no cached permissions. core/apply/credential-requests.ts has the rules for changing them.
 */
import type { Backend } from '../mvcc/backend.ts';
import { type ByteString, utf8ToByteString } from '../util/bytes.ts';
import { Credential, CredentialKind, RevokedCertificate, RevokedHost } from '../wire/credentials.ts';
import { RecordTable } from './record-table.ts';

const { LOGIN, HOST } = CredentialKind.values;

/** Starts the key of every row that this module keeps in the `auth` bucket. */
export const CREDENTIAL_ROW_PREFIX: ByteString = 'credential/';

export class CredentialStore {
  /** Called when a credential is revoked or deleted. Must not write to the store. */
  onEnd: ((hash: ByteString) => void) | undefined;
  /** Called after a certificate is revoked, and after a snapshot replaces the state. */
  onCertificatesChange: (() => void) | undefined;
  readonly revokedHosts: RecordTable<RevokedHost>;
  readonly revokedCertificates: RecordTable<RevokedCertificate>;
  readonly #records: RecordTable<Credential>;
  /** The remaining indexes omit revoked credentials. */
  readonly #byName = new Map<string, Credential>();
  readonly #claimed = new Map<ByteString, Credential>();
  /** By the hash of the join token. */
  readonly #hostCounts = new Map<ByteString, number>();

  constructor(backend: Backend) {
    this.#records = new RecordTable(backend, {
      prefix: `${CREDENTIAL_ROW_PREFIX}hash/`,
      type: Credential,
      getKey: ({ hash }) => hash,
      isBookkeeping: (old, { revoked_ms, expires_ms, hosts_max }) =>
        old.revoked_ms === revoked_ms && old.expires_ms === expires_ms && old.hosts_max === hosts_max,
    });
    this.revokedHosts = new RecordTable(backend, {
      prefix: `${CREDENTIAL_ROW_PREFIX}host/`,
      type: RevokedHost,
      getKey: ({ name }) => utf8ToByteString(name),
    });
    this.revokedCertificates = new RecordTable(backend, {
      prefix: `${CREDENTIAL_ROW_PREFIX}certificate/`,
      type: RevokedCertificate,
      getKey: ({ name }) => utf8ToByteString(name),
    });
  }

  /** Loads all records from `backend` and uses it from then on. Throws a DATA_LOSS RosterError if a row is corrupt. */
  restore(backend: Backend): void {
    for (const table of [this.#records, this.revokedHosts, this.revokedCertificates]) table.restore(backend);
    for (const index of [this.#byName, this.#claimed, this.#hostCounts]) index.clear();
    for (const credential of this.#records.values()) this.#addToIndexes(credential);
  }

  /** Includes expired and revoked credentials. */
  get size(): number {
    return this.#records.size;
  }

  /** Increases with every change that affects access, but not when a use is recorded. Not replicated. */
  get changeCount(): number {
    return this.#records.changeCount + this.revokedHosts.changeCount + this.revokedCertificates.changeCount;
  }

  get(hash: ByteString): Credential | undefined {
    return this.#records.get(hash);
  }

  /** See {@link RecordTable.list}. */
  list(from: ByteString, limit: number): Credential[] {
    return this.#records.list(from, limit);
  }

  /** Returns the matching credentials, oldest first. Visits every record. */
  filter(matches: (credential: Credential) => boolean): Credential[] {
    const found: Credential[] = [];
    for (const credential of this.#records.values()) if (matches(credential)) found.push(credential);
    return found.sort((a, b) => a.created_ms - b.created_ms || (a.hash < b.hash ? -1 : 1));
  }

  findToken(name: string): Credential | undefined {
    return this.#byName.get(name);
  }

  findHost(user: string, name: string): Credential | undefined {
    return this.#byName.get(buildHostKey(user, name));
  }

  /** The hosts whose name another host is waiting for. */
  get claimed(): ReadonlyMap<ByteString, Credential> {
    return this.#claimed;
  }

  countHosts(joinHash: ByteString): number {
    return this.#hostCounts.get(joinHash) ?? 0;
  }

  isHostRevoked(name: string): boolean {
    return this.revokedHosts.get(utf8ToByteString(name)) !== undefined;
  }

  findRevokedCertificate(commonName: string): RevokedCertificate | undefined {
    return this.revokedCertificates.get(utf8ToByteString(commonName));
  }

  // ---- mutations, applied in log order

  put(credential: Credential): Credential {
    this.#removeFromIndexes(credential.hash);
    this.#records.put(credential);
    this.#addToIndexes(credential);
    return credential;
  }

  revoke(credential: Credential, timeMs: number): Credential {
    if (credential.revoked_ms !== 0) return credential;
    const revoked = this.put({ ...credential, revoked_ms: Math.max(timeMs, 1), claim: undefined });
    this.onEnd?.(credential.hash);
    return revoked;
  }

  /** Revokes all credentials of a user, or with `onlyLogins`, those obtained with the user's password. */
  revokeForUser(user: string, timeMs: number, onlyLogins: boolean): void {
    for (const credential of this.filter((each) => each.user === user && (!onlyLogins || each.kind === LOGIN))) {
      this.revoke(credential, timeMs);
    }
  }

  delete(hash: ByteString): void {
    this.#removeFromIndexes(hash);
    this.#records.delete(hash);
    this.onEnd?.(hash);
  }

  clear(): void {
    for (const { hash } of [...this.#records.values()]) this.delete(hash);
    this.revokedHosts.clear();
    this.revokedCertificates.clear();
  }

  // ---- internals

  #addToIndexes(credential: Credential): void {
    const { hash, kind, parent, revoked_ms, claim } = credential;
    if (revoked_ms !== 0) return;
    this.#byName.set(buildNameKey(credential), credential);
    if (claim !== undefined) this.#claimed.set(hash, credential);
    if (kind === HOST) this.#hostCounts.set(parent, this.countHosts(parent) + 1);
  }

  #removeFromIndexes(hash: ByteString): void {
    const credential = this.#records.get(hash);
    if (credential?.revoked_ms !== 0) return;
    this.#byName.delete(buildNameKey(credential));
    this.#claimed.delete(hash);
    if (credential.kind !== HOST) return;
    const count = this.countHosts(credential.parent) - 1;
    if (count === 0) this.#hostCounts.delete(credential.parent);
    else this.#hostCounts.set(credential.parent, count);
  }
}

/** The name that history and the audit log show. */
export function formatCredentialName({ kind, name }: Credential): string {
  return kind === HOST ? `host/${name}` : name;
}

function buildNameKey({ kind, user, name }: Credential): string {
  return kind === HOST ? buildHostKey(user, name) : name;
}

/** Names contain no control characters, so this is unambiguous and never a token's name. */
function buildHostKey(user: string, name: string): string {
  return `${name}\n${user}`;
}

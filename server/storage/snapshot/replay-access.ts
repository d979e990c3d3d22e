/** Brings the users, roles and credentials of a restored state up to date with the archive. */
import { crc32 } from 'node:zlib';
import { parseAccessRowName, scanAccessRows } from '../../../core/auth/access-rows.ts';
import { CredentialStore } from '../../../core/auth/credentials.ts';
import { GrpcStatus, otherError } from '../../../core/errors.ts';
import type { Backend, Bucket } from '../../../core/mvcc/backend.ts';
import { type ByteString, byteStringToUtf8, fromByteString } from '../../../core/util/bytes.ts';
import { type AccessHistory, type AccessRows, hasRow } from './access-archive.ts';

export interface AccessReplay {
  /** Identifies the resulting rows, which must be the same on every member. */
  readonly checksum: number;
  /** The users and roles, such as `user alice`, whose later changes the restore has undone. */
  readonly undone: readonly string[];
}

const ACCOUNT_KINDS: Readonly<Partial<Record<Bucket, string>>> = { authUsers: 'user', authRoles: 'role' };
const ENABLED_ROW: ByteString = 'auth/authEnabled';

/**
 * Returns to the requested state, but keeps the revocations that followed it: whoever restores to the moment before an
 * attack has usually revoked the attacker's credential since.
 */
export function replayAccess(backend: Backend, { requested, latest }: AccessHistory): AccessReplay {
  const base = requested?.rows ?? readRows(backend);
  writeRows(backend, latest.rows);
  const later = loadCredentials(backend);
  writeRows(backend, base);
  keepRevocations(loadCredentials(backend), later);
  let checksum = 0;
  for (const [name, value] of readRows(backend)) checksum = crc32(value, crc32(fromByteString(name), checksum));
  return { checksum, undone: listUndone(base, latest.rows) };
}

function keepRevocations(credentials: CredentialStore, later: CredentialStore): void {
  for (const credential of credentials.filter(() => true)) {
    const revokedMs = later.get(credential.hash)?.revoked_ms;
    if (revokedMs === undefined) credentials.delete(credential.hash);
    else if (revokedMs !== 0) credentials.revoke(credential, revokedMs);
  }
  for (const host of later.revokedHosts.values()) credentials.revokedHosts.put(host);
  for (const certificate of later.revokedCertificates.values()) credentials.revokedCertificates.put(certificate);
}

function listUndone(base: AccessRows, latest: AccessRows): string[] {
  const accounts = [...base].flatMap(([name, value]) => {
    const { bucket, key } = locateRow(name);
    const kind = ACCOUNT_KINDS[bucket];
    return kind === undefined || hasRow(latest, name, value) ? [] : `${kind} ${byteStringToUtf8(key)}`;
  });
  const isEnabled = (rows: AccessRows) => rows.get(ENABLED_ROW)?.[0] === 1;
  return isEnabled(latest) && !isEnabled(base) ? ['authentication, which is now disabled', ...accounts] : accounts;
}

function loadCredentials(backend: Backend): CredentialStore {
  const credentials = new CredentialStore(backend);
  credentials.restore(backend);
  return credentials;
}

function readRows(backend: Backend): AccessRows {
  const rows = new Map<ByteString, Uint8Array>();
  scanAccessRows(backend, '', (name, value) => {
    rows.set(name, Buffer.from(value));
    return true;
  });
  return rows;
}

function writeRows(backend: Backend, rows: AccessRows): void {
  for (const name of readRows(backend).keys()) {
    const { bucket, key } = locateRow(name);
    if (!rows.has(name)) backend.delete(bucket, key);
  }
  for (const [name, value] of rows) {
    const { bucket, key } = locateRow(name);
    backend.put(bucket, key, value);
  }
}

function locateRow(name: ByteString): { bucket: Bucket; key: ByteString } {
  const row = parseAccessRowName(name);
  if (row !== undefined) return row;
  throw otherError(GrpcStatus.DATA_LOSS, `the archive has an unknown row: ${JSON.stringify(name)}`);
}

/** The contents of a group's records. They are encrypted and authenticated, so only holders of the key file write them. */
import { isObject, isString, isStringList, isTime, parseObjectOrEmpty } from '../json.ts';
import { isPathOf, type RecordKind, type RecordPath } from './record-keys.ts';
import type { Register } from './register.ts';
import type { Validity } from './validity.ts';

/** Limit on the certificates in a directory, and on those of a group. */
export const CERTIFICATES_MAX = 5_000;

/** What anyone who may read a record learns about its certificate. */
export interface CertificateSummary extends Validity {
  /** The lowercase DNS names, which may be wildcards. */
  readonly names: readonly string[];
}

/** Its rank is `validToMs`. */
export interface StoredCertificate extends CertificateSummary {
  /** The chain, followed by the key. */
  readonly pem: string;
  /** The directory URL of the CA from which Roster ordered it. */
  readonly directory?: string;
  /** It stays in use until the issuer has replaced it. */
  readonly isRevoked?: true;
}

/** One key serves for all CAs. Its rank is the negated creation time, so an established account wins. */
export interface Account {
  /** In PEM format. */
  readonly key: string;
  /** RFC 7638. Part of the answer to each challenge. */
  readonly thumbprint: string;
}

/** The state of the rate limits. All times are the CA's, in Unix milliseconds. */
export interface LimitState {
  /** When each token bucket is full again. */
  readonly fullAtMs: Readonly<Record<string, number>>;
  /** Buckets that were full by this time are omitted. */
  readonly horizonMs: number;
}

export interface OpenOrder {
  /** Becomes the ID of the certificate's version. */
  readonly id: string;
  /** The version that the certificate replaces. Empty if there is none. */
  readonly baseId: string;
  /** The certificate's key, in PEM format. */
  readonly key: string;
  readonly startedMs: number;
  /** Omitted until the CA has accepted the order. */
  readonly url?: string;
  /** Set once the certificate has been counted against the limits. */
  readonly isCounted?: boolean;
  /** The name of the order's latest record under `challenges/`. */
  readonly challengeId?: string;
}

/** A TXT record that an issuer may have created, and that has yet to be removed. */
export interface ChallengeRecord {
  readonly name: string;
  readonly value: string;
}

/** The issuer's progress for one host. All times are the CA's. */
export interface OrderRecord {
  readonly directory: string;
  /** Consecutive failed orders. */
  readonly failures: number;
  readonly retryAtMs: number;
  readonly error?: string | undefined;
  readonly order?: OpenOrder | undefined;
}

/** A renderer that can read the account. Attached to a lease. */
export interface CertificateGroupMember {
  readonly node: string;
  /** Omitted, like `domains`, without `--acme-email`. */
  readonly directory?: string;
  readonly domains?: readonly string[];
  /** The domains for which the renderer can answer DNS challenges. Version 0.5.0 omits this. */
  readonly dnsDomains?: readonly string[];
  /** The text of `--acme-ca-file`, with which `rosterctl` verifies `directory`. Only in a vote. */
  readonly ca?: string | undefined;
  /** A digest of the account and of the hosts whose challenges the renderer's proxy is meant to answer. */
  readonly digest: string;
  /** The hosts for which the proxy has not been seen to answer. Omitted if there are too many to list. */
  readonly unconfirmed?: readonly string[] | undefined;
}

export interface RecordContents {
  readonly imported: Register<StoredCertificate>;
  readonly acme: Register<StoredCertificate>;
  readonly account: Register<Account>;
  readonly limits: LimitState;
  readonly orders: OrderRecord;
  readonly challenges: ChallengeRecord;
  readonly members: CertificateGroupMember;
}

export type RecordContent = RecordContents[RecordKind];

/** Pairs a path with the content of its kind. */
export type GroupRecord<Kinds extends RecordKind = RecordKind> = {
  [Kind in Kinds]: { readonly path: RecordPath<Kind>; readonly content: RecordContents[Kind] };
}[Kinds];

export const isRecordOfKind = <Kind extends RecordKind>(
  record: GroupRecord,
  ...kinds: Kind[]
): record is GroupRecord & GroupRecord<Kind> => isPathOf(record.path, ...kinds);

/** The stored form of every record. */
export interface Envelope {
  /** The name of the key in the key file. */
  readonly key: string;
  /** Only in the record of a certificate that has not been deleted. Nobody can verify it without the key. */
  readonly summary?: CertificateSummary | undefined;
  /** The base64url-encoded AES-256-GCM nonce, ciphertext and tag. */
  readonly data: string;
}

const FORMAT = 1;

export const formatEnvelope = (envelope: Envelope): string => JSON.stringify({ format: FORMAT, ...envelope });

export function parseEnvelope(text: string): Envelope | undefined {
  const { format, key, summary, data } = parseObjectOrEmpty(text);
  if (format !== FORMAT || !isString(key) || !isString(data)) return undefined;
  return summary === undefined || isSummary(summary) ? { key, summary, data } : undefined;
}

const isSummary = (value: unknown): value is CertificateSummary =>
  isObject(value) && isStringList(value.names) && [value.validFromMs, value.validToMs].every(isTime);

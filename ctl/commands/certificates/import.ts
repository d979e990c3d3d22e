/** `certificate import`: stores certificates and their keys for a group of load balancers. */
import { createHash, randomUUID } from 'node:crypto';
import type { RecordPath } from '../../../model/certificates/record-keys.ts';
import { CERTIFICATES_MAX, isRecordOfKind } from '../../../model/certificates/records.ts';
import { replaceValue } from '../../../model/certificates/register.ts';
import { CommandError, type Context, Exit, type Io } from '../../context/context.ts';
import { printText, sanitizeForTerminal } from '../../output/columns.ts';
import { formatNameList, isJson, quote } from '../services/format.ts';
import {
  findCertificate,
  formatGroupFlag,
  type GroupFlags,
  GroupRecords,
  type StoredGroupRecord,
} from './group-records.ts';
import { type CertificatePaths, createImportError, type FoundCertificate, readCertificates } from './read-files.ts';

/** Limit on a chain with its key. A certificate with 250 names and 4,096-bit RSA keys needs about half. */
export const CERTIFICATE_BYTES_MAX = 32 * 1024;

export interface ImportFlags extends GroupFlags {
  readonly chain?: string;
}

type Outcome = 'imported' | 'replaced' | 'unchanged';

const OUTCOME_LABELS: Readonly<Record<Outcome, string>> = {
  imported: 'Imported',
  replaced: 'Replaced',
  unchanged: 'Already stored:',
};

const formatDate = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
const formatTime = (ms: number): string => new Date(ms).toISOString().replace('.000', '');

export async function importCertificates(
  context: Context,
  [path, key]: readonly (string | undefined)[],
  flags: ImportFlags,
): Promise<void> {
  const json = isJson(context);
  const paths = path === undefined ? readHookVariables(context.io.env) : { path, key };
  const records = await GroupRecords.open(context, flags);
  const certificates = selectLatest(await readCertificates({ ...paths, chain: flags.chain }));
  // Check everything first, so that an invalid certificate does not leave a partial import.
  for (const certificate of certificates.values()) checkCertificate(certificate, Date.now());
  const stored = new Map((await records.listWithMatchingKey()).map((each) => [each.path, each]));
  const live = [...stored.values()].flatMap((each) => (findCertificate(each) ? each.path : []));
  checkGroupLimit(live, certificates.keys());
  const results: { names: readonly string[]; expires: string; outcome: Outcome }[] = [];
  for (const [recordPath, certificate] of certificates) {
    const { names, validToMs, file, lacksChain } = certificate;
    if (lacksChain)
      context.warn(sanitizeForTerminal(`Warning: ${file} has no intermediate certificate; add it with --chain`));
    const known = stored.get(recordPath);
    const previousMs = (known && findCertificate(known)?.validToMs) ?? 0;
    if (previousMs > validToMs)
      context.warn(
        `Warning: the stored certificate, which this one replaces, was valid until ${formatDate(previousMs)}`,
      );
    const outcome = await store(records, recordPath, known, certificate);
    results.push({ names, expires: new Date(validToMs).toISOString(), outcome });
    if (!json)
      printText(context, `${OUTCOME_LABELS[outcome]} ${formatNameList(names)} (expires ${formatDate(validToMs)}).`);
  }
  if (json) context.print(JSON.stringify({ group: records.group, certificates: results }));
  else if (results.some(({ outcome }) => outcome !== 'unchanged'))
    printText(context, `To see where it is served, run: rosterctl certificate list${formatGroupFlag(records.group)}`);
}

/** A group that is already over the limit can still replace its certificates. */
function checkGroupLimit(live: readonly string[], imported: Iterable<string>): void {
  if (new Set([...live, ...imported]).size > Math.max(CERTIFICATES_MAX, live.length)) {
    const error = new CommandError(`a group is limited to ${CERTIFICATES_MAX} certificates`);
    error.hint = 'remove unused ones with rosterctl certificate delete';
    throw error;
  }
}

function readHookVariables(env: Io['env']): CertificatePaths {
  if (env.RENEWED_LINEAGE) return { path: env.RENEWED_LINEAGE };
  if (env.LEGO_CERT_PATH) return { path: env.LEGO_CERT_PATH, key: env.LEGO_CERT_KEY_PATH || undefined };
  if (env.CERT_FULLCHAIN_PATH) return { path: env.CERT_FULLCHAIN_PATH, key: env.CERT_KEY_PATH || undefined };
  const error = new CommandError('certificate import requires a file or directory', Exit.BAD_ARGUMENTS);
  error.hint = 'only a deploy hook of Certbot, lego or acme.sh can omit it';
  throw error;
}

/** A certificate replaces exactly the one with the same set of names. `names` are sorted and distinct. */
function formatImportedPath(names: readonly string[]): RecordPath<'imported'> {
  const digest = createHash('sha256').update(names.join()).digest('hex').slice(0, 12);
  return `imported/${names[0]}${names.length > 1 ? `+${digest}` : ''}`;
}

/** A directory may have last year's certificate too, or a copy without the chain. */
function selectLatest(found: readonly FoundCertificate[]): Map<RecordPath<'imported'>, FoundCertificate> {
  const isStarted = ({ validFromMs }: FoundCertificate): number => Number(validFromMs <= Date.now());
  const ascending = found
    .map((each) => ({ ...each, names: [...new Set(each.names)].sort() }))
    .sort((a, b) => isStarted(a) - isStarted(b) || a.validToMs - b.validToMs || a.pem.length - b.pem.length);
  return new Map(ascending.map((each) => [formatImportedPath(each.names), each]));
}

function checkCertificate({ file, names, pem, validFromMs, validToMs }: FoundCertificate, nowMs: number): void {
  const malformed = names.find((name) => !/^[\w*.-]+$/.test(name));
  if (malformed !== undefined) throw createImportError(file, `${quote(malformed)} is not a host name`);
  if (validToMs < nowMs) throw createImportError(file, `the certificate expired at ${formatTime(validToMs)}`);
  if (validFromMs > nowMs)
    throw createImportError(file, `the certificate is not valid before ${formatTime(validFromMs)}`);
  if (pem.length > CERTIFICATE_BYTES_MAX)
    throw createImportError(file, `the chain and the key exceed ${CERTIFICATE_BYTES_MAX / 1024} KiB`);
}

async function store(
  records: GroupRecords,
  path: RecordPath<'imported'>,
  known: StoredGroupRecord | undefined,
  { pem, names, validFromMs, validToMs }: FoundCertificate,
): Promise<Outcome> {
  let outcome: Outcome = 'unchanged';
  await records.update(known ?? path, (stored) => {
    const record = records.requireReadable(stored);
    const register = record !== undefined && isRecordOfKind(record, 'imported') ? record.content : undefined;
    const previous = register?.current?.pem;
    outcome = previous === undefined ? 'imported' : previous === pem ? 'unchanged' : 'replaced';
    const version = { id: randomUUID(), rank: validToMs, pem, names, validFromMs, validToMs };
    return previous === pem ? undefined : { path, content: replaceValue(register, version) };
  });
  return outcome;
}

/** `roster tls revoke`: makes the members reject the client certificates that have been issued to a name. */
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { Client } from '../../../client/etcd/client.ts';
import { CredentialCalls } from '../../../client/etcd/credentials.ts';
import {
  type ConnectionSettings,
  DEFAULT_ENDPOINT,
  loadCredentials,
  loadTls,
  selectAuthMethod,
  splitEndpoints,
  withEtcdctlVariables,
} from '../../../client/flags/connection.ts';
import { GrpcStatus, hasCode, otherError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { shell } from '../../../core/util/shell-words.ts';
import type { Environment } from '../../../lib/flags/environment.ts';
import type { FlagValues } from '../../../lib/flags/table.ts';
import { BACKDATE_MS } from '../../../lib/tls/trust-anchors.ts';
import { readCertificate, readCertificates, resolveBundleFiles } from '../setup/bundle.ts';
import { setupError } from '../setup/files.ts';
import type { revokeFlags } from './flags.ts';
import { computeValidFromSeconds, readValidFromSeconds, waitUntilIssuingAfter } from './issue-time.ts';
import { Pki } from './pki.ts';

type RevokeFlags = FlagValues<typeof revokeFlags>;

interface Revocation {
  readonly name: string;
  /** Certificates that became valid before this Unix time in seconds are revoked. */
  readonly cutoff: number;
  /** The start of validity of the certificate in the directory, if there is one. */
  readonly currentValidFrom: number | undefined;
}

/** Returns the command's standard output. */
export async function revokeCertificates(
  names: readonly string[],
  flags: RevokeFlags,
  environment: Environment,
): Promise<string> {
  const pki = Pki.openWithoutKeys(flags.dir);
  const now = computeValidFromSeconds();
  const revocations = names.map((name) => planRevocation(pki, name, now, flags));
  const settings = resolveConnection(pki, flags, environment);
  const tls = loadTls(settings);
  const endpoints = settings.endpoints ?? [DEFAULT_ENDPOINT];
  const client = new Client({ endpoints, ...(tls && { tls }), ...loadCredentials(selectAuthMethod(settings)) });
  try {
    if (tls?.cert !== undefined) checkOwnCertificate(new X509Certificate(tls.cert), revocations);
    await checkCluster(client, pki, revocations);
    await rejectUnknownNames(client, revocations, flags);
    // Certificates that are issued once this command has made its change must not share the revoked second.
    if (!flags['keep-current']) await waitUntilIssuingAfter(now);
    const calls = new CredentialCalls(client);
    for (const { name, cutoff } of revocations) await calls.revokeCertificate({ name, issued_before: cutoff });
    // An earlier revocation may reach further.
    const { certificates } = await calls.listRevocations();
    const findCutoff = ({ name, cutoff }: Revocation) =>
      certificates.find((record) => record.name === name)?.issued_before ?? cutoff;
    return revocations.map((each) => describeRevocation({ ...each, cutoff: findCutoff(each) }, flags)).join('');
  } catch (error) {
    if (!hasCode(error, 'UserEmpty', 'PermissionDenied')) throw error;
    const text = 'revoking certificates requires the root role; set --cert and --key, or --user';
    throw otherError(GrpcStatus.PERMISSION_DENIED, text, { cause: error });
  } finally {
    client.close();
  }
}

function planRevocation(pki: Pki, name: string, now: number, flags: RevokeFlags): Revocation {
  const subject = pki.find(name);
  if (subject?.kind === 'member') throw memberError(name);
  const currentValidFrom = subject && readValidFromSeconds(readCertificate(pki.resolveBundlePath(name)));
  // The current certificate is later than `now` if the clock has been set back.
  if (!flags['keep-current']) return { name, cutoff: Math.max(now, currentValidFrom ?? now) + 1, currentValidFrom };
  if (currentValidFrom === undefined) throw setupError(`${flags.dir} has no certificate for ${name} to keep`);
  return { name, cutoff: currentValidFrom, currentValidFrom };
}

function memberError(name: string): Error {
  return setupError(
    `${name} is a member, and only client certificates can be revoked; remove the member with rosterctl member remove, and replace the CAs with roster tls rotate`,
  );
}

/** Defaults to the directory's CA and, if there is no other credential, to root's certificate. */
function resolveConnection(pki: Pki, flags: RevokeFlags, environment: Environment): ConnectionSettings {
  const given = {
    endpoints: flags.endpoints === '' ? undefined : splitEndpoints(flags.endpoints),
    cacert: flags.cacert || undefined,
    cert: flags.cert || undefined,
    key: flags.key || undefined,
    tokenFile: flags['token-file'] || undefined,
    user: flags.user || undefined,
    passwordFile: flags['password-file'] || undefined,
  };
  const settings = withEtcdctlVariables(given, environment);
  const { cert, key } = resolveBundleFiles(pki.resolveBundlePath('root'));
  const usesRoot =
    !settings.cert && !settings.key && selectAuthMethod(settings).kind === 'anonymous' && existsSync(key);
  return { ...settings, cacert: settings.cacert ?? pki.clientCaFile, ...(usesRoot && { cert, key }) };
}

/** The members would close the connection before they confirm the change, and root might have no other way in. */
function checkOwnCertificate(own: X509Certificate, revocations: readonly Revocation[]): void {
  const subjects = own.subject.split('\n');
  const hit = revocations.find(
    ({ name, cutoff }) => subjects.includes(`CN=${name}`) && readValidFromSeconds(own) < cutoff,
  );
  if (hit === undefined) return;
  const { name } = hit;
  throw setupError(
    shell`cannot revoke the certificate that this command connects with; run roster tls client ${name}, then use the new certificate to run roster tls revoke ${name} --keep-current`,
  );
}

async function checkCluster(client: Client, pki: Pki, revocations: readonly Revocation[]): Promise<void> {
  // Another CA may backdate its certificates differently, so the cutoff would miss some of them.
  const trusted = (await new CredentialCalls(client).fetchCaBundle()).replace(/\s/g, '');
  if (!readCertificates(pki.clientCaFile).some(({ raw }) => trusted.includes(raw.toString('base64'))))
    throw setupError(
      `the cluster does not accept client certificates from ${pki.clientCaFile}; check --dir and --endpoints`,
    );
  const { members } = await client.memberList();
  const member = revocations.find(
    ({ name, currentValidFrom }) => currentValidFrom === undefined && members.some((each) => each.name === name),
  );
  if (member !== undefined) throw memberError(member.name);
}

/** A certificate's files may have been deleted, so the cluster's users and earlier revocations count too. */
async function rejectUnknownNames(
  client: Client,
  revocations: readonly Revocation[],
  { dir }: RevokeFlags,
): Promise<void> {
  const missing = revocations.filter(({ currentValidFrom }) => currentValidFrom === undefined);
  if (missing.length === 0) return;
  const { users } = await client.call(rpcs.userList, {});
  const { certificates } = await new CredentialCalls(client).listRevocations();
  const known = new Set([...users, ...certificates.map(({ name }) => name)]);
  const name = missing.find((each) => !known.has(each.name))?.name;
  if (name === undefined) return;
  throw setupError(
    `nothing was revoked, because ${dir} has no certificate for ${name} and the cluster has no such user; ` +
      shell`if the name is correct, first run roster tls client ${name}`,
  );
}

function describeRevocation({ name, cutoff, currentValidFrom }: Revocation, { dir }: RevokeFlags): string {
  const time = new Date(cutoff * 1000 + BACKDATE_MS).toISOString().replace('.000', '');
  const lines = [`revoked every certificate issued to ${name} before ${time}`];
  if (currentValidFrom === undefined) lines.push(`${dir} has no certificate for ${name}`);
  else if (currentValidFrom >= cutoff) lines.push(`the certificate in ${dir} stays valid`);
  else lines.push(shell`to issue a new one, run roster tls client ${name}`);
  if (cutoff > computeValidFromSeconds())
    lines.push("warning: that time is ahead of this host's clock, so certificates issued until then are also rejected");
  return `${lines.join('\n  ')}\n`;
}

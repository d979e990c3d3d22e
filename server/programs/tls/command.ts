/** `roster tls`: creates and renews certificates offline, and revokes them in a cluster. */
import { UsageError } from '../../../core/util/usage-error.ts';
import type { Environment } from '../../../lib/flags/environment.ts';
import { describeFlags } from '../../../lib/flags/help.ts';
import { parseFlags, splitOperands } from '../../../lib/flags/table.ts';
import { isHost, isWildcard } from '../setup/addresses.ts';
import { type CertificateSubject, readCertificate } from '../setup/bundle.ts';
import { setupError } from '../setup/files.ts';
import { CA_VALIDITY_DAYS, certificateFlags, revokeFlags, revokeOnlyFlags } from './flags.ts';
import { Pki } from './pki.ts';

export const TLS_HELP = `usage: roster tls ca [flags]
       roster tls member NAME=ADDRESS[,ADDRESS]... [flags]
       roster tls client USER... [flags]
       roster tls renew [NAME...] [flags]
       roster tls rotate start|finish [flags]
       roster tls revoke USER... [flags]

Creates certificates without contacting the cluster. The client port and the
peer port have separate certificate authorities (CAs), so a user can never act
as a member. Keep the CA keys off the servers.

Each member and user gets a subdirectory. Copy it to its host, and pass it to
roster init or roster join. Services reload the files when you overwrite them.

To replace the CAs, run rotate start, renew, and rotate finish. Copy every
subdirectory to its host after each of the three steps.

Only revoke contacts the cluster. The members then reject every certificate that
has been issued to USER so far, and close its connections. Certificates issued
afterward work. The connection can also be set with the ETCDCTL_* variables.

${describeFlags(certificateFlags)}

Flags of revoke:
${describeFlags(revokeOnlyFlags)}
`;

/** Returns the command's standard output. Rejects with a UsageError or RosterError. */
export async function runTls(args: readonly string[], environment: Environment = {}): Promise<string> {
  if (args.some((arg) => /^--?(?:help|h)$/.test(arg))) return TLS_HELP;
  const { operands, flagArgs } = splitOperands({ ...certificateFlags, ...revokeFlags }, args);
  const [command, ...words] = operands;
  if (command === 'revoke') return runRevoke(words, flagArgs, environment);
  const { values, given } = parseFlags(certificateFlags, flagArgs, {});
  const { dir, days } = values;
  const caDays = given.has('days') ? days : CA_VALIDITY_DAYS;
  if (dir === '') throw new UsageError('--dir cannot be empty');
  switch (command) {
    case 'ca': {
      if (words.length > 0) throw new UsageError('roster tls ca takes no arguments');
      const { authorities } = await Pki.create(dir, caDays);
      return authorities.map(({ certFile, keyFile }) => `wrote ${certFile} and ${keyFile}\n`).join('');
    }
    case 'member':
    case 'client': {
      const holders = parseSubjects(command, words);
      return issueCertificates(Pki.open(dir), holders, days);
    }
    case 'renew':
      return renewCertificates(dir, words, days);
    case 'rotate':
      return rotateAuthorities(dir, words.join(' '), caDays);
    default:
      throw new UsageError('roster tls requires a subcommand: ca, member, client, renew, rotate or revoke');
  }
}

async function runRevoke(
  words: readonly string[],
  flagArgs: readonly string[],
  environment: Environment,
): Promise<string> {
  if (words.length === 0) throw new UsageError('roster tls revoke requires at least one name');
  const names = parseSubjects('client', words).map(({ name }) => name);
  const { values } = parseFlags(revokeFlags, flagArgs, {});
  if (values.dir === '') throw new UsageError('--dir cannot be empty');
  const { revokeCertificates } = await import('./revoke.ts');
  return revokeCertificates(names, values, environment);
}

function parseSubjects(kind: CertificateSubject['kind'], words: readonly string[]): CertificateSubject[] {
  if (words.length === 0) throw new UsageError(`roster tls ${kind} requires at least one name`);
  const holders = words.map((word) => (kind === 'member' ? parseMember(word) : { kind, name: word, hosts: [] }));
  const seen = new Set<string>();
  for (const { name } of holders) {
    // The name serves as both a directory name and a common name, which RFC 5280 limits to 64 characters.
    if (!/^\w[\w.@-]{0,63}$/.test(name)) {
      throw new UsageError(`invalid name ${JSON.stringify(name)}: use up to 64 letters, digits and . _ @ -`);
    }
    if (seen.has(name)) throw new UsageError(`${name} is listed twice`);
    seen.add(name);
  }
  return holders;
}

function parseMember(word: string): CertificateSubject {
  const [, name = '', addresses = ''] = /^([^=]+)=(.*)$/.exec(word) ?? [];
  const hosts = addresses.split(',');
  const wildcard = hosts.filter(isHost).find(isWildcard);
  if (wildcard !== undefined)
    throw new UsageError(`${wildcard} is a wildcard; use an address that other hosts can reach`);
  if (hosts.every(isHost)) return { kind: 'member', name, hosts };
  throw new UsageError(`invalid member ${JSON.stringify(word)}: expected NAME=ADDRESS, as in a=10.0.0.1 b=10.0.0.2`);
}

async function issueCertificates(pki: Pki, holders: readonly CertificateSubject[], days: number): Promise<string> {
  await pki.issue(holders, days);
  const formatExpiry = (bundle: string) => new Date(readCertificate(bundle).validTo).toISOString().slice(0, 10);
  return holders
    .map(
      ({ name }) => `wrote ${pki.resolveBundlePath(name)}, valid until ${formatExpiry(pki.resolveBundlePath(name))}\n`,
    )
    .join('');
}

function renewCertificates(directory: string, names: readonly string[], days: number): Promise<string> {
  const pki = Pki.open(directory);
  const unknown = names.find((name) => pki.find(name) === undefined);
  if (unknown !== undefined) throw setupError(`${directory} has no certificate for ${unknown}`);
  const holders = pki.subjects.filter(({ name }) => names.length === 0 || names.includes(name));
  if (holders.length === 0) throw setupError(`${directory} has no certificates to renew`);
  return issueCertificates(pki, holders, days);
}

async function rotateAuthorities(directory: string, step: string, days: number): Promise<string> {
  if (step === 'start') {
    await Pki.open(directory).startRotation(days);
    return `The trust files now list the old and new CAs. Next:
  1. Copy every subdirectory to its host.
  2. Run roster tls renew, and copy them again.
  3. Run roster tls rotate finish, and copy them again.

Enrolled hosts fetch the new CA by themselves. Before step 2, check that
rosterctl doctor lists no host without it. Step 2 invalidates the join tokens
created before step 1: new hosts then need a token that was created after it.
`;
  }
  if (step !== 'finish') throw new UsageError('roster tls rotate requires a step: start or finish');
  await Pki.open(directory).finishRotation();
  return 'The trust files list only the current CAs. Copy every subdirectory to its host.\n';
}

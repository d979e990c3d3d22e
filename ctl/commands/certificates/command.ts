/** The `certificate` command. */
import type { Command } from 'commander';
import { DEFAULT_GROUP, GROUP_NAME, GROUP_NAME_SYNTAX } from '../../../model/certificates/record-keys.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { showAccount } from './account.ts';
import type { AuthorityFlags } from './authorities.ts';
import { type DeleteFlags, deleteRecords } from './delete.ts';
import type { GroupFlags } from './group-records.ts';
import { type ImportFlags, importCertificates } from './import.ts';
import { listCertificates } from './list.ts';
import { reencryptRecords } from './reencrypt.ts';
import { revokeCertificate } from './revoke.ts';

const IMPORT_HELP = `
PATH is a PEM file, or a directory as Certbot, lego, acme.sh or a commercial CA
delivers it. Without KEY, the key is in the file or next to it. Every
certificate in a directory is imported, unless one of them is unusable. The
chain may be in any order.

Without arguments, works as a deploy hook of Certbot (RENEWED_LINEAGE), lego
(LEGO_CERT_PATH, LEGO_CERT_KEY_PATH) and acme.sh (CERT_FULLCHAIN_PATH,
CERT_KEY_PATH).

A certificate replaces the imported one with the same set of names. It must be
valid now, and match its key. The key is stored encrypted. With -w json, prints
{group, certificates: [{names, expires, outcome}]}.

Examples:
  $ rosterctl certificate import /etc/letsencrypt/live/example.com \\
      --secret-key-file lb.key
  $ rosterctl certificate import shop.crt shop.key --chain ca-bundle.crt \\
      --secret-key-file lb.key
  $ certbot renew --deploy-hook \\
      'rosterctl certificate import --secret-key-file /etc/roster/lb.key'`;

const LIST_HELP = `
Shows what the renderers report to the store, including certificates
from --certificate-dir and Caddy. SERVED BY counts the load balancers of the
group whose renderer has seen the certificate in a handshake with its proxy.
STATUS is the worst on any of them: expired, missing or not issued, not served,
expires soon, pending, not confirmed, valid, or unused by any route.

Needs no key file. Exits with code 0 whatever the status; use rosterctl failing
for alerts.

Examples:
  $ rosterctl certificate list
  $ rosterctl certificate list --group internal -w json`;

const DELETE_HELP = `
Deletes every stored certificate that has exactly this name, also for its other
names, and clears the host's open order and backoff. Load balancers then drop
their copies. The certificate is not revoked. If the host is routed and under an
--acme-domain, the issuer orders a new one.

With --account, first deactivates the account at every CA that the group uses,
so that no copy of its key can order certificates. If a CA cannot be reached,
the command fails and keeps the account.

If the key file is lost, give the load balancers a new one, and run this command
with --unreadable and the new file. It asks before it removes anything. The load
balancers keep serving their local copies, and write them back.

Examples:
  $ rosterctl certificate delete shop.example.com --secret-key-file lb.key
  $ rosterctl certificate delete '*.example.com' --secret-key-file lb.key
  $ rosterctl certificate delete --unreadable --secret-key-file new.key`;

const REVOKE_HELP = `
Tells the CA that the key of the certificate that Roster ordered for the host is
compromised. The issuer then orders a new certificate with a new key, and the
load balancers serve the revoked one until it arrives. Revoke an imported
certificate with the tools of its CA.

Example:
  $ rosterctl certificate revoke shop.example.com --secret-key-file lb.key`;

const ACCOUNT_HELP = `
Asks each CA that the group uses. The URL is the accounturi of a CAA record, and
a CA needs it to raise a rate limit. With -w json, prints
{group, accounts: [{directory, url}]}.

Example:
  $ rosterctl certificate account --secret-key-file lb.key`;

const REENCRYPT_HELP = `
Distribute the new key file to the group's load balancers first. A concurrent
change is never overwritten. Exits with code 1 if a record cannot be decrypted.
With -w json, prints {group, key, records, failed}.

Example:
  $ rosterctl certificate reencrypt --secret-key-file lb.key`;

function parseGroup(text: string): string {
  if (!GROUP_NAME.test(text)) throw new CommandError(`--group ${GROUP_NAME_SYNTAX}`, Exit.BAD_ARGUMENTS);
  return text;
}

const addGroupFlags = (command: Command): Command =>
  command
    .option('--secret-key-file <file>', "path to the load balancers' key file (required)")
    .option('--group <name>', `the load balancers' --certificate-group (default: ${DEFAULT_GROUP})`, parseGroup);

const addAuthorityFlags = (command: Command): Command =>
  addGroupFlags(command).option(
    '--acme-ca-file <file>',
    "CA certificates (PEM) that verify the CA's API, in addition to those that the load balancers use",
  );

export function addCertificateCommand(program: Command, context: Context): void {
  const certificate = program
    .command('certificate')
    .description('Imports, lists, revokes and deletes the certificates of load balancers');
  addGroupFlags(certificate.command('import [path] [key]'))
    .description('Stores a certificate and its key for a group of load balancers')
    .option('--chain <file>', "the CA's intermediate certificates, if they are in a separate file")
    .addHelpText('after', IMPORT_HELP)
    .action((path: string | undefined, key: string | undefined, flags: ImportFlags) =>
      importCertificates(context, [path, key], flags),
    );
  certificate
    .command('list')
    .description('Lists certificates with their expiry and status')
    .option('--group <name>', 'show only this --certificate-group (default: all)', parseGroup)
    .addHelpText('after', LIST_HELP)
    .action((flags: GroupFlags) => listCertificates(context, flags));
  addAuthorityFlags(certificate.command('account'))
    .description("Shows the URL of a group's ACME account")
    .addHelpText('after', ACCOUNT_HELP)
    .action((flags: AuthorityFlags) => showAccount(context, flags));
  addAuthorityFlags(certificate.command('revoke <host>'))
    .description("Revokes a host's ACME certificate, and has it replaced")
    .addHelpText('after', REVOKE_HELP)
    .action((host: string, flags: AuthorityFlags) => revokeCertificate(context, host, flags));
  addAuthorityFlags(certificate.command('delete [host]'))
    .description("Deletes a host's stored certificates from all load balancers")
    .option('--account', 'deactivate and delete the ACME account instead; the issuer creates a new one')
    .option('--unreadable', 'remove the records that the key file cannot decrypt instead')
    .option('--yes', 'skip the confirmation prompt of --unreadable')
    .addHelpText('after', DELETE_HELP)
    .action((host: string | undefined, flags: DeleteFlags) => deleteRecords(context, host, flags));
  addGroupFlags(certificate.command('reencrypt'))
    .description("Re-encrypts a group's records with the newest key")
    .addHelpText('after', REENCRYPT_HELP)
    .action((flags: GroupFlags) => reencryptRecords(context, flags));
}

import { AcmeError } from './authority.ts';
import type { AcmeChannel } from './channel.ts';
import type { ExternalAccount } from './external-account.ts';
import { isProblem, ProblemError } from './problems.ts';
import { type AcmeDirectory, parseAccount, parseDirectory, parseLocation } from './responses.ts';
import type { Signer } from './signer.ts';

export interface AcmeSession extends AcmeDirectory {
  readonly accountUrl: string;
}

export interface AccountOptions {
  /** The URL of the CA's directory. */
  readonly directory: string;
  readonly email: string;
  readonly externalAccount?: ExternalAccount | undefined;
}

/** Reads the directory, and finds or creates the account (RFC 8555, section 7.3). This accepts the CA's terms. */
export async function openSession(
  channel: AcmeChannel,
  signer: Signer,
  { directory: directoryUrl, email, externalAccount }: AccountOptions,
  signal: AbortSignal,
): Promise<AcmeSession> {
  const directory = parseDirectory((await channel.get(directoryUrl, signal)).body);
  // Unescaped, these characters would start header fields, a second address, a fragment or an escape.
  const contact = [`mailto:${email.replace(/[?,#%]/g, encodeURIComponent)}`];
  const url = directory.newAccount;
  // An existing account needs no binding, so a key that cannot be read matters only if the CA asks for it.
  const key = await Promise.try(() => externalAccount?.readKey()).catch(() => undefined);
  const externalAccountBinding =
    externalAccount && key && (await signer.signBinding({ url, kid: externalAccount.keyId }, key));
  const reply = await channel
    .post(directory, { url, payload: { termsOfServiceAgreed: true, contact, externalAccountBinding } }, signal)
    .catch((error: unknown) => {
      throw explainRejection(error, directory, externalAccount !== undefined);
    });
  const session = { ...directory, accountUrl: parseLocation(reply, url, 'account') };
  const stored = parseAccount(reply.body);
  // Let's Encrypt stores no contacts, so their absence is no reason for an update.
  if (stored.length > 0 && (stored.length > 1 || stored[0] !== contact[0])) {
    await channel.post(session, { url: session.accountUrl, payload: { contact } }, signal);
  }
  return session;
}

/** The directory's flag alone is no reason to give up, because the key may already have an account. */
function explainRejection(error: unknown, { requiresExternalAccount }: AcmeDirectory, isConfigured: boolean): unknown {
  if (!(error instanceof ProblemError) || error.kind !== 'rejected') return error;
  if (!requiresExternalAccount && !isProblem(error, 'externalAccountRequired')) return error;
  return new AcmeError(
    'rejected',
    `the CA requires external account binding; ${isConfigured ? 'check' : 'set'} --acme-eab-kid and --acme-eab-key-file (${error.message})`,
  );
}

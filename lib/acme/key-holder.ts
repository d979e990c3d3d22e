/** What the holder of a key can ask of a CA without creating an account. Like the client, this is slow to import. */
import { X509Certificate } from 'node:crypto';
import { withChildSignal, withTimeout } from '../async/wait.ts';
import { AcmeError, CALL_TIMEOUT_MS } from './authority.ts';
import { AcmeChannel } from './channel.ts';
import { parseObject } from './json.ts';
import { isProblem, ProblemError } from './problems.ts';
import { type AcmeDirectory, parseDirectory, parseLocation } from './responses.ts';
import { createSigner } from './signer.ts';
import { createHttpsTransport } from './transport.ts';

/** RFC 5280, section 5.3.1. */
const KEY_COMPROMISE = 1;
/** RFC 8555 gives a closed account no error type of its own, and `unauthorized` has other causes too. */
const CLOSED_ACCOUNT = /deactivated|revoked|not active/i;

export interface KeyHolderOptions {
  /** The URL of the CA's directory. */
  readonly directory: string;
  /** A P-256 private key in PEM format. */
  readonly key: string;
  readonly userAgent: string;
  /** The trust anchors for the CA's API, in PEM format. They replace the default ones. */
  readonly ca?: string | undefined;
  readonly signal: AbortSignal;
}

/** Every call rejects with an {@link AcmeError}. */
export class KeyHolder {
  readonly #options: KeyHolderOptions;
  readonly #channel: AcmeChannel;

  constructor(options: KeyHolderOptions) {
    this.#options = options;
    this.#channel = new AcmeChannel(createHttpsTransport(options.ca), createSigner(options.key), options.userAgent);
  }

  /** Returns the URL of the key's account, or undefined if the CA says that it has no active one. */
  findAccount(): Promise<string | undefined> {
    return this.#call(async (directory, signal) => {
      const url = directory.newAccount;
      try {
        const reply = await this.#channel.post(directory, { url, payload: { onlyReturnExisting: true } }, signal);
        const { status } = parseObject(reply.body);
        return status === 'deactivated' || status === 'revoked' ? undefined : parseLocation(reply, url, 'account');
      } catch (error) {
        if (isProblem(error, 'accountDoesNotExist') || isClosedAccount(error)) return undefined;
        throw error;
      }
    });
  }

  /** RFC 8555, section 7.3.6. */
  deactivateAccount(accountUrl: string): Promise<void> {
    return this.#call(async (directory, signal) => {
      const post = { url: accountUrl, payload: { status: 'deactivated' } };
      const reply = await this.#channel.post({ ...directory, accountUrl }, post, signal);
      if (parseObject(reply.body).status !== 'deactivated')
        throw new AcmeError('failed', 'the CA has not confirmed the deactivation');
    });
  }

  /** RFC 8555, section 7.6. The key must be that of the first certificate in `pem`. */
  revokeCertificate(pem: string): Promise<void> {
    return this.#call(async (directory, signal) => {
      const url = directory.revokeCert;
      if (url === undefined) throw new AcmeError('rejected', 'the CA does not offer revocation');
      const payload = { certificate: new X509Certificate(pem).raw.toString('base64url'), reason: KEY_COMPROMISE };
      await this.#channel.post(directory, { url, payload }, signal).catch((error: unknown) => {
        if (!isProblem(error, 'alreadyRevoked')) throw error;
      });
    });
  }

  async #call<T>(work: (directory: AcmeDirectory, signal: AbortSignal) => Promise<T>): Promise<T> {
    const { directory, signal } = this.#options;
    const run = async (inner: AbortSignal): Promise<{ value: T }> => ({
      value: await work(parseDirectory((await this.#channel.get(directory, inner)).body), inner),
    });
    const result = await withChildSignal(signal, (inner) => withTimeout(run(inner), CALL_TIMEOUT_MS, signal));
    if (result !== undefined) return result.value;
    throw new AcmeError('unavailable', `the CA did not respond within ${CALL_TIMEOUT_MS / 1_000}s`);
  }
}

const isClosedAccount = (error: unknown): boolean =>
  error instanceof ProblemError && error.type === 'unauthorized' && CLOSED_ACCOUNT.test(error.message);

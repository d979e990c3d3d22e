/** An ACME client (RFC 8555 and RFC 9773). The X.509 library is slow to load, so import this file on demand. */

import { withChildSignal, withTimeout } from '../async/wait.ts';
import { toErrorMessage } from '../log/log.ts';
import { type AccountOptions, type AcmeSession, openSession } from './account.ts';
import {
  AcmeError,
  type Authority,
  CALL_TIMEOUT_MS,
  type ChallengeType,
  type Order,
  type RenewalWindow,
} from './authority.ts';
import { AcmeChannel, type AcmeReply, type Post } from './channel.ts';
import { cleanText, isProblem } from './problems.ts';
import {
  type Authorization,
  parseAuthorization,
  parseChain,
  parseLocation,
  parseOrder,
  parseRenewalWindow,
} from './responses.ts';
import { createSigner, type Signer } from './signer.ts';
import { type AcmeTransport, createHttpsTransport } from './transport.ts';

export interface AcmeClientOptions extends AccountOptions {
  /** A P-256 private key in PEM format. */
  readonly accountKey: string;
  readonly userAgent: string;
  /** The trust anchors for the CA's API, in PEM format. They replace the default ones. */
  readonly ca?: string | undefined;
  /** Aborts all calls. */
  readonly signal: AbortSignal;
}

/** With both parts replaced, the client uses no I/O and no cryptography. */
export interface AcmeClientParts {
  readonly transport?: AcmeTransport;
  readonly signer?: Signer;
}

interface Call {
  readonly session: AcmeSession;
  readonly signal: AbortSignal;
}

export class AcmeClient implements Authority {
  readonly #options: AcmeClientOptions;
  readonly #signer: Signer;
  readonly #channel: AcmeChannel;
  #session: AcmeSession | undefined;
  #connecting: Promise<AcmeSession> | undefined;

  constructor(options: AcmeClientOptions, { transport, signer }: AcmeClientParts = {}) {
    this.#options = options;
    this.#signer = signer ?? createSigner(options.accountKey);
    this.#channel = new AcmeChannel(transport ?? createHttpsTransport(options.ca), this.#signer, options.userAgent);
  }

  nowMs(): number {
    return this.#channel.clock.nowMs();
  }

  async connect(): Promise<void> {
    await this.#connect();
  }

  createOrder(host: string, replaces?: string): Promise<Order> {
    return this.#call(async (call) => {
      const { newOrder: url, renewalInfo } = call.session;
      const identifiers = [{ type: 'dns', value: host }];
      const isReplacement = replaces !== undefined && renewalInfo !== undefined;
      const payload = isReplacement ? { identifiers, replaces } : { identifiers };
      const reply = await this.#post(call, { url, payload }).catch((error: unknown) => {
        if (!isReplacement || !isProblem(error, 'alreadyReplaced')) throw error;
        return this.#post(call, { url, payload: { identifiers } });
      });
      return this.#toOrder(call, reply, parseLocation(reply, url, 'order'));
    });
  }

  readOrder(url: string): Promise<Order> {
    return this.#call(async (call) => {
      const order = await this.#toOrder(call, await this.#post(call, { url }), url);
      return order.status === 'pending' ? { ...order, error: await this.#findFailure(call, order) } : order;
    });
  }

  readDnsToken(order: Order): Promise<string> {
    return this.#call(async (call) => {
      for (const url of order.authorizationUrls) {
        const { status, challenge } = await this.#readAuthorization(call, url, 'dns-01');
        if (status !== 'pending') continue;
        if (challenge?.token === undefined) throw createUnofferedError('dns-01');
        return challenge.token;
      }
      throw new AcmeError('failed', 'the order has no pending authorization');
    });
  }

  requestValidation(order: Order, type: ChallengeType): Promise<{ readonly retryAfterMs?: number | undefined }> {
    return this.#call(async (call) => {
      const delays: number[] = [];
      for (const url of order.authorizationUrls) {
        const retryAfterMs = await this.#validate(call, url, type);
        if (retryAfterMs !== undefined) delays.push(retryAfterMs);
      }
      return { retryAfterMs: delays.length === 0 ? undefined : Math.max(...delays) };
    });
  }

  finalizeOrder(order: Order, host: string, key: string): Promise<Order> {
    return this.#call(async (call) => {
      const payload = { csr: await this.#signer.createCsr(host, key) };
      return this.#toOrder(call, await this.#post(call, { url: order.finalizeUrl, payload }), order.url);
    });
  }

  downloadCertificate(url: string): Promise<string> {
    return this.#call(async (call) => {
      const reply = await this.#post(call, { url, accept: 'application/pem-certificate-chain' });
      return parseChain(reply.body);
    });
  }

  readRenewalWindow(pem: string): Promise<RenewalWindow | undefined> {
    return this.#call(async ({ session: { renewalInfo }, signal }) => {
      if (renewalInfo === undefined) return undefined;
      const certificateId = this.#signer.computeCertificateId(pem);
      if (certificateId === undefined) return undefined;
      try {
        const reply = await this.#channel.get(`${renewalInfo.replace(/\/$/, '')}/${certificateId}`, signal);
        const window = parseRenewalWindow(reply.body);
        return window && { ...window, retryAfterMs: reply.retryAfterMs, certificateId };
      } catch (error) {
        if (error instanceof AcmeError && error.kind === 'rejected') return undefined;
        throw error;
      }
    });
  }

  /** Returns the delay that the CA asks for. */
  async #validate(call: Call, authorizationUrl: string, type: ChallengeType): Promise<number | undefined> {
    const reply = await this.#post(call, { url: authorizationUrl });
    const { status, challenge } = parseAuthorization(reply.body, type);
    if (status !== 'pending') return undefined;
    if (challenge === undefined) throw createUnofferedError(type);
    if (!challenge.isPending) return reply.retryAfterMs;
    try {
      return (await this.#post(call, { url: challenge.url, payload: {} })).retryAfterMs ?? reply.retryAfterMs;
    } catch (error) {
      // An earlier issuer may have asked already. The CA then rejects the request, while it validates or afterward.
      if (isProblem(error, 'conflict')) return reply.retryAfterMs;
      if (isProblem(error, 'malformed') && (await this.#readAuthorization(call, authorizationUrl)).status !== 'pending')
        return undefined;
      throw error;
    }
  }

  async #toOrder(call: Call, { body, retryAfterMs }: AcmeReply, url: string): Promise<Order> {
    const order = { ...parseOrder(body, url), retryAfterMs };
    if (order.status !== 'invalid' || order.error !== undefined) return order;
    // The order is invalid either way, and an error would hide that.
    const reason = await this.#findFailure(call, order).catch((error: unknown) =>
      cleanText(`cannot read the authorization: ${toErrorMessage(error)}`),
    );
    return { ...order, error: reason ?? 'the CA gave no reason' };
  }

  async #findFailure(call: Call, order: Order): Promise<string | undefined> {
    for (const url of order.authorizationUrls) {
      const { status, error } = await this.#readAuthorization(call, url);
      if (status === 'valid') continue;
      if (error !== undefined || status !== 'pending') return error ?? `the authorization is ${status}`;
    }
    return undefined;
  }

  async #readAuthorization(call: Call, url: string, type?: ChallengeType): Promise<Authorization> {
    return parseAuthorization((await this.#post(call, { url })).body, type);
  }

  #post({ session, signal }: Call, post: Post): Promise<AcmeReply> {
    return this.#channel.post(session, post, signal);
  }

  /** Concurrent callers share one attempt, which has its own time limit. */
  #connect(): Promise<AcmeSession> {
    this.#connecting ??= this.#limit((signal) => openSession(this.#channel, this.#signer, this.#options, signal))
      .then((session) => {
        this.#session = session;
        return session;
      })
      .finally(() => {
        this.#connecting = undefined;
      });
    return this.#connecting;
  }

  /** Connects if necessary. Runs `work` a second time if the CA has forgotten the account. */
  #call<T>(work: (call: Call) => Promise<T>): Promise<T> {
    return this.#limit(async (signal) => {
      const session = this.#session ?? (await this.#connect());
      try {
        return await work({ session, signal });
      } catch (error) {
        if (!isProblem(error, 'accountDoesNotExist')) throw error;
        if (this.#session === session) this.#session = undefined;
        return work({ session: this.#session ?? (await this.#connect()), signal });
      }
    });
  }

  async #limit<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { signal } = this.#options;
    const result = await withChildSignal(signal, (inner) =>
      withTimeout(
        work(inner).then((value) => ({ value })),
        CALL_TIMEOUT_MS,
        signal,
      ),
    ).catch((error: unknown) => {
      if (signal.aborted) return undefined;
      throw error instanceof AcmeError ? error : new AcmeError('failed', cleanText(toErrorMessage(error)));
    });
    if (result !== undefined) return result.value;
    if (signal.aborted) throw new AcmeError('unavailable', 'the request to the CA was canceled');
    throw new AcmeError('unavailable', `the CA did not respond within ${CALL_TIMEOUT_MS / 1_000}s`);
  }
}

const createUnofferedError = (type: ChallengeType): AcmeError =>
  new AcmeError('rejected', `the CA offers no ${type.toUpperCase()} challenge for this host`);

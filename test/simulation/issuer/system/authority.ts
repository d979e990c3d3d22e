/**
 * A CA that speaks ACME and behaves like Boulder, without signatures. It is stricter in one respect: no renewal is exempt
 * from the limit on new orders, and one that names the certificate that it replaces is exempt from no further limit.
 */
import type { HttpResponse } from '../../../../lib/acme/transport.ts';
import { formatChain, type Issued } from './certificates.ts';
import type { Context, Request } from './context.ts';
import { RateLimit } from './rate-limit.ts';
import { DAY_MS, HOUR_MS, now, SECOND_MS } from './time.ts';
import { toChallengeName, type Zone } from './zone.ts';

const ORDER_MS = 7 * DAY_MS;
const AUTHORIZATION_MS = 30 * DAY_MS;
const RENEWAL_MS = 120 * DAY_MS;

/** The body of a POST. */
export interface Message {
  readonly nonce?: string;
  readonly kid?: string;
  readonly payload?: { identifiers?: { value: string }[]; replaces?: string; csr?: string } | undefined;
}

interface Authorization {
  readonly id: number;
  readonly host: string;
  readonly expiresMs: number;
  status: 'pending' | 'validating' | 'valid' | 'invalid';
}

interface Order {
  readonly id: number;
  readonly host: string;
  readonly expiresMs: number;
  readonly authorization: Authorization;
  isFinalized?: boolean;
  serial?: number;
}

export const reply = (body: unknown, headers: HttpResponse['headers'] = {}, status = 200): HttpResponse => ({
  status,
  headers,
  body: typeof body === 'string' ? body : JSON.stringify(body),
});

export const problem = (status: number, type: string, retryAfterMs?: number): HttpResponse =>
  reply(
    { type: `urn:ietf:params:acme:error:${type}` },
    retryAfterMs === undefined ? {} : { 'retry-after': String(Math.ceil(retryAfterMs / SECOND_MS)) },
    status,
  );

function getStatus({ authorization, isFinalized, serial }: Order): string {
  if (isFinalized) return serial === undefined ? 'processing' : 'valid';
  return { pending: 'pending', validating: 'pending', valid: 'ready', invalid: 'invalid' }[authorization.status];
}

/** Everything that a CA like Pebble loses when it restarts. */
class Account {
  readonly id: number;
  readonly orders = new Map<number, Order>();
  readonly authorizations = new Map<number, Authorization>();
  readonly latestOrders = new Map<string, Order>();
  /** By the serial number of the certificate that the order replaces. */
  readonly replacements = new Map<number, Order>();
  readonly serials = new Set<number>();

  constructor(id: number) {
    this.id = id;
  }
}

export class Authority {
  readonly origin: string;
  readonly issued = new Map<number, Issued>();
  readonly #context: Context;
  readonly #zone: Zone;
  readonly #isReachable: (host: string) => boolean;
  readonly #nonces = new Set<string>();
  readonly #lastIssuedMs = new Map<string, number>();
  readonly #limits = {
    orders: new RateLimit('new orders per account', 300, 3 * HOUR_MS),
    domain: new RateLimit('new certificates per registered domain', 50, 7 * DAY_MS),
    name: new RateLimit('new certificates per exact name', 5, 7 * DAY_MS),
    failures: new RateLimit('failed validations per name', 5, HOUR_MS),
  };
  #account: Account | undefined;

  constructor(context: Context, zone: Zone, isReachable: (host: string) => boolean) {
    this.origin = `https://ca${context.createId()}.test`;
    this.#context = context;
    this.#zone = zone;
    this.#isReachable = isReachable;
  }

  get directory(): string {
    return `${this.origin}/directory`;
  }

  forget(): void {
    this.#account = undefined;
    this.#nonces.clear();
  }

  createNonce(): string {
    const nonce = `n${this.#context.createId()}`;
    this.#nonces.add(nonce);
    return nonce;
  }

  findHost(resource: string, id: number): string | undefined {
    if (resource === 'renewal-info' || resource === 'certificate') return this.issued.get(id)?.host;
    return (this.#account?.orders.get(id) ?? this.#account?.authorizations.get(id))?.host;
  }

  hasFailed(authorizationId: number): boolean {
    return this.#account?.authorizations.get(authorizationId)?.status === 'invalid';
  }

  suggestWindow({ validFromMs, validToMs, revokedMs }: Issued): { startMs: number; endMs: number } {
    if (revokedMs !== undefined) return { startMs: now() - HOUR_MS, endMs: now() - HOUR_MS / 2 };
    const lifetimeMs = validToMs - validFromMs;
    const idealMs = validToMs - lifetimeMs / (lifetimeMs < 10 * DAY_MS ? 2 : 3);
    return { startMs: idealMs - lifetimeMs / 100, endMs: idealMs + lifetimeMs / 100 };
  }

  handle(request: Request, id: number, { nonce = '', kid, payload }: Message): HttpResponse {
    const { resource } = request;
    if (resource === 'directory') return this.#describeDirectory();
    if (resource === 'new-nonce') return reply('');
    if (resource === 'renewal-info') return this.#describeWindow(this.issued.get(id));
    if (!this.#nonces.delete(nonce)) return problem(400, 'badNonce');
    if (resource === 'new-account') {
      this.#account ??= new Account(this.#context.createId());
      return reply({ status: 'valid' }, { location: this.#toUrl('account', this.#account.id) });
    }
    const account = this.#account;
    if (account === undefined || kid !== this.#toUrl('account', account.id)) return problem(400, 'accountDoesNotExist');
    if (resource === 'new-order') return this.#createOrder(account, request, Number(payload?.replaces));
    if (resource === 'certificate' && account.serials.has(id)) return reply(formatChain(id));
    const authorization = account.authorizations.get(id);
    if (authorization !== undefined && now() < authorization.expiresMs)
      return resource.endsWith('-01')
        ? this.#validate(authorization, request)
        : this.#describeAuthorization(authorization);
    const order = account.orders.get(id);
    if (order === undefined || now() >= order.expiresMs) return problem(404, 'malformed');
    return resource === 'finalize' ? this.#finalize(account, order, payload!.csr!) : this.#describeOrder(order);
  }

  #createOrder(account: Account, request: Request, replaces: number): HttpResponse {
    const host = request.host!;
    const isLive = (order: Order | undefined): order is Order =>
      order !== undefined && now() < order.expiresMs && getStatus(order) !== 'invalid';
    if (isLive(account.replacements.get(replaces))) return problem(409, 'alreadyReplaced');
    if (replaces > 0 && !(account.serials.has(replaces) && this.issued.get(replaces)?.host === host))
      return problem(403, 'unauthorized');
    const rejection = this.#enforceLimits(account, host);
    if (rejection !== undefined) return rejection;
    this.#context.events.emit('orderAccepted', request, host);
    const latest = account.latestOrders.get(host);
    const reuses = this.#context.profile.hasLimits;
    if (reuses && isLive(latest) && !latest.isFinalized) return this.#describeOrder(latest, 201);
    const authorization: Authorization =
      reuses && latest?.authorization.status === 'valid' && now() + DAY_MS < latest.authorization.expiresMs
        ? latest.authorization
        : { id: this.#context.createId(), host, expiresMs: now() + AUTHORIZATION_MS, status: 'pending' };
    const expiresMs = Math.min(now() + ORDER_MS, authorization.expiresMs);
    const order = { id: this.#context.createId(), host, expiresMs, authorization };
    account.authorizations.set(authorization.id, authorization);
    account.orders.set(order.id, order);
    account.latestOrders.set(host, order);
    if (replaces > 0) account.replacements.set(replaces, order);
    return this.#describeOrder(order, 201);
  }

  #enforceLimits(account: Account, host: string): HttpResponse | undefined {
    if (!this.#context.profile.hasLimits) return undefined;
    const { orders, domain, name, failures } = this.#limits;
    const buckets = new Map([
      [orders, String(account.id)],
      [name, host],
      [failures, host],
    ]);
    if (!this.#isRenewal(host)) buckets.set(domain, toRegisteredDomain(host));
    for (const [limit, key] of buckets) {
      if (limit.measureWait(key) === 0) continue;
      this.#context.events.emit('limitExceeded', limit.name, host);
      this.#context.disturb(limit.measureWait(key));
      return problem(429, 'rateLimited', limit.measureWait(key));
    }
    orders.spend(String(account.id));
    return undefined;
  }

  #isRenewal(host: string): boolean {
    return now() < (this.#lastIssuedMs.get(host) ?? 0) + RENEWAL_MS;
  }

  #validate(authorization: Authorization, { resource: type, term }: Request): HttpResponse {
    const { id, host, status } = authorization;
    if (status === 'validating') return problem(409, 'conflict');
    if (status !== 'pending') return reply({ type, status });
    authorization.status = 'validating';
    this.#context.schedule(this.#context.between(100, 4 * SECOND_MS), () => {
      const txt = { name: toChallengeName(host), value: `t${id}` };
      const isProven = type === 'dns-01' ? this.#zone.isVisible(txt) : this.#isReachable(host);
      authorization.status = isProven ? 'valid' : 'invalid';
      if (authorization.status === 'valid') return;
      this.#limits.failures.spend(host);
      this.#context.events.emit('validationFailed', host);
      if (type === 'dns-01') this.#context.events.emit('dnsValidationFailed', host, term);
    });
    return reply({ type, status });
  }

  #finalize(account: Account, order: Order, key: string): HttpResponse {
    if (getStatus(order) !== 'ready') return problem(403, 'orderNotReady');
    order.isFinalized = true;
    if (this.#context.chance(0.5)) this.#issue(account, order, key);
    else this.#context.schedule(this.#context.between(100, 4 * SECOND_MS), () => this.#issue(account, order, key));
    return this.#describeOrder(order);
  }

  #issue(account: Account, order: Order, key: string): void {
    const { host } = order;
    const { lifetimeMs, hasLimits } = this.#context.profile;
    const serial = this.#context.createId();
    const validFromMs = now() - (now() % SECOND_MS) - (hasLimits ? HOUR_MS : 0);
    this.issued.set(serial, { serial, host, key, issuedMs: now(), validFromMs, validToMs: validFromMs + lifetimeMs });
    if (!this.#isRenewal(host)) this.#limits.domain.spend(toRegisteredDomain(host));
    this.#limits.name.spend(host);
    this.#lastIssuedMs.set(host, now());
    account.serials.add(serial);
    order.serial = serial;
    this.#context.count('certificates issued');
  }

  #describeDirectory(): HttpResponse {
    const { origin } = this;
    return reply({
      newNonce: `${origin}/new-nonce`,
      newAccount: `${origin}/new-account`,
      newOrder: `${origin}/new-order`,
      renewalInfo: this.#context.profile.hasRenewalInfo ? `${origin}/renewal-info` : undefined,
    });
  }

  #describeWindow(certificate: Issued | undefined): HttpResponse {
    if (certificate === undefined) return problem(404, 'malformed');
    const { startMs, endMs } = this.suggestWindow(certificate);
    const suggestedWindow = { start: new Date(startMs), end: new Date(endMs) };
    return reply({ suggestedWindow }, { 'retry-after': '21600' });
  }

  #describeOrder(order: Order, status = 200): HttpResponse {
    const body = {
      status: getStatus(order),
      authorizations: [this.#toUrl('authorization', order.authorization.id)],
      finalize: this.#toUrl('finalize', order.id),
      certificate: order.serial && this.#toUrl('certificate', order.serial),
    };
    const location = this.#toUrl('order', order.id);
    return reply(body, body.status === 'processing' ? { location, 'retry-after': '3' } : { location }, status);
  }

  #describeAuthorization(authorization: Authorization): HttpResponse {
    const status = authorization.status === 'validating' ? 'pending' : authorization.status;
    const error = status === 'invalid' ? { detail: 'connection refused' } : undefined;
    const { id, host } = authorization;
    const types = host.startsWith('*') ? ['dns-01'] : ['http-01', 'dns-01'];
    const challenges = types.map((type) => ({ type, url: this.#toUrl(type, id), token: `t${id}`, status, error }));
    return reply({ status, challenges });
  }

  #toUrl(resource: string, id: number): string {
    return `${this.origin}/${resource}/${id}`;
  }
}

const toRegisteredDomain = (host: string): string => /[^.]+\.[^.]+$/.exec(host)![0];

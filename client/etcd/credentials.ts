/** Typed calls for tokens, host credentials and revocations. New secrets are generated here and never sent. */
import { GrpcStatus, RosterError, rosterError } from '../../core/errors.ts';
import type { ClientRpc } from '../../core/rpc/rpc.ts';
import { rpcs } from '../../core/rpc/table.ts';
import {
  type Credential,
  CredentialKind,
  type HostCheckInRequest,
  type IdentityResponse,
  type RejectedHost,
  type RevocationListResponse,
  type RevokedCertificate,
} from '../../core/wire/credentials.ts';
import { generateSecret, hashSecret } from '../credentials/token-secret.ts';
import type { CallTarget } from '../kv/api.ts';
import type { Client } from './client.ts';

export interface NewToken {
  readonly name: string;
  readonly user: string;
  /** 0 for a token that never expires. */
  readonly ttlSeconds: number;
  /** Makes it a join token. With `reopenSecret`, recreates or extends the join token that has this secret. */
  readonly join?: { readonly hostsMax?: number | undefined; readonly reopenSecret?: string | undefined } | undefined;
}

export interface IssuedToken {
  readonly secret: string;
  readonly credential: Credential;
}

/** Every call rejects with TokensUnsupported if the store is etcd. */
export class CredentialCalls {
  readonly #client: Pick<Client, 'call'>;

  constructor(client: Pick<Client, 'call'>) {
    this.#client = client;
  }

  // ---- tokens

  async createToken({ name, user, ttlSeconds, join }: NewToken, options?: CallTarget): Promise<IssuedToken> {
    const secret = join?.reopenSecret ?? generateSecret();
    const request = {
      hash: hashSecret(secret),
      kind: join === undefined ? CredentialKind.values.API : CredentialKind.values.JOIN,
      name,
      user,
      ttl_seconds: ttlSeconds,
      hosts_max: join?.hostsMax ?? 0,
      reopen: join?.reopenSecret !== undefined,
    };
    return { secret, credential: (await this.#call(rpcs.tokenCreate, request, options)).credentials[0]! };
  }

  /** Needs no other credential. The token lasts 30 days unless `ttlSeconds` is shorter. */
  async exchangePassword(
    { user, password, ttlSeconds = 0 }: { user: string; password: string; ttlSeconds?: number },
    options?: CallTarget,
  ): Promise<IssuedToken> {
    const secret = generateSecret();
    const request = { user, password, hash: hashSecret(secret), ttl_seconds: ttlSeconds };
    return { secret, credential: (await this.#call(rpcs.tokenExchange, request, options)).credentials[0]! };
  }

  /** `created` lists the tokens that this token created, or the hosts that it enrolled. They keep working. */
  async revokeToken(name: string, options?: CallTarget): Promise<{ revoked: Credential; created: Credential[] }> {
    const { credentials, related } = await this.#call(rpcs.tokenRevoke, { name }, options);
    return { revoked: credentials[0]!, created: related };
  }

  /** Revokes the caller's token if it came from {@link exchangePassword}, and returns whether it did. */
  async logOut(options?: CallTarget): Promise<boolean> {
    return (await this.#call(rpcs.tokenLogout, {}, options)).credentials.length > 0;
  }

  /** Returns the caller's user and credential. */
  identify(options?: CallTarget): Promise<IdentityResponse> {
    return this.#call(rpcs.identity, {}, options);
  }

  /** Lists credentials of all kinds, including expired and revoked ones, in no useful order. */
  async list(options?: CallTarget): Promise<Credential[]> {
    const all: Credential[] = [];
    let cursor = '';
    do {
      const page = await this.#call(rpcs.credentialList, { cursor }, options);
      all.push(...page.credentials);
      cursor = page.next;
    } while (cursor !== '');
    return all;
  }

  // ---- hosts

  /** The host must have saved `secret` already. Needs no other credential, and is safe to repeat. */
  async enrollHost(
    { joinSecret, name, secret }: { joinSecret: string; name: string; secret: string },
    options?: CallTarget,
  ): Promise<Credential> {
    const request = { join_secret: joinSecret, name, hash: hashSecret(secret) };
    return (await this.#call(rpcs.hostEnroll, request, options)).credentials[0]!;
  }

  /** Reports the calling host's state, and returns the member's CA bundle. */
  async checkIn(state: Partial<HostCheckInRequest>, options?: CallTarget): Promise<string> {
    return (await this.#call(rpcs.hostCheckIn, state, options)).pem;
  }

  /** Needs no credential. */
  async fetchCaBundle(options?: CallTarget): Promise<string> {
    return (await this.#call(rpcs.caBundle, {}, options)).pem;
  }

  /** `joinTokens` lists the join tokens that enrolled the host and are still valid. */
  async revokeHost(name: string, options?: CallTarget): Promise<{ revoked: Credential[]; joinTokens: Credential[] }> {
    const { credentials, related } = await this.#call(rpcs.hostRevoke, { name }, options);
    return { revoked: credentials, joinTokens: related };
  }

  /** Revokes one program's credential. The node's other programs keep theirs, and its name can still enroll. */
  async revokeHostCredential(name: string, pool: string, options?: CallTarget): Promise<void> {
    await this.#call(rpcs.tokenRevoke, { name, pool }, options);
  }

  /** Lets a revoked name enroll again. Has no effect on other names. */
  async forgetHost(name: string, options?: CallTarget): Promise<void> {
    await this.#call(rpcs.hostForget, { name }, options);
  }

  /** Each member knows only the enrollments that it rejected itself. */
  async listRejectedHosts(endpoint: string, options?: CallTarget): Promise<RejectedHost[]> {
    return (await this.#call(rpcs.rejectedHosts, {}, { ...options, endpoint })).hosts;
  }

  // ---- revocations

  async revokeCertificate(certificate: Omit<RevokedCertificate, 'revoked_ms'>, options?: CallTarget): Promise<void> {
    await this.#call(rpcs.certificateRevoke, certificate, options);
  }

  listRevocations(options?: CallTarget): Promise<RevocationListResponse> {
    return this.#call(rpcs.revocationList, {}, options);
  }

  async #call<Req extends object, Res extends object>(
    method: ClientRpc<Req, Res>,
    request: Partial<Req>,
    options: CallTarget | undefined,
  ): Promise<Res> {
    try {
      return await this.#client.call(method, request, options);
    } catch (error) {
      const isUnknown = error instanceof RosterError && error.status === GrpcStatus.UNIMPLEMENTED;
      throw isUnknown ? rosterError('TokensUnsupported') : error;
    }
  }
}

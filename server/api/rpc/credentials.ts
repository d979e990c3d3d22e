/**
 * roster.Credentials: tokens, enrollment and revocations. Requests are validated here and decided when their entry is
 * applied (core/apply/credential-requests.ts). Secrets are replaced with their hashes before anything is replicated.
 */

import { hashSecret, redactSecrets } from '../../../client/credentials/token-secret.ts';
import type { MaybeError } from '../../../core/auth/auth-store.ts';
import {
  checkCertificate,
  checkHash,
  checkHostCheckIn,
  checkHostName,
  checkTokenCreate,
  checkTtl,
  LOGIN_TTL_SECONDS_MAX,
} from '../../../core/auth/credential-rules.ts';
import { planEnrollment } from '../../../core/auth/enrollment.ts';
import { GrpcStatus, otherError, RosterError, rosterError } from '../../../core/errors.ts';
import { CREDENTIALS_MIN_VERSION } from '../../../core/membership/feature-versions.ts';
import { INTERNAL_REQUESTER } from '../../../core/node/components.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import {
  CREDENTIALS_PAGE_MAX,
  type Credential,
  CredentialKind,
  type CredentialResponse,
  type HostEnrollRequest,
  type RejectedHost,
} from '../../../core/wire/credentials.ts';
import type { CredentialChange } from '../../../core/wire/stored.ts';
import { type CallContext, type Method, type UnaryCallback, unary } from '../../../lib/grpc/call/service.ts';
import { createAccessExportMethod } from './access-export.ts';
import { completeResponse, createResponseHeader, proposeRequest, type RpcContext } from './context.ts';
import { logInWithPassword } from './login.ts';

const { LOGIN, HOST } = CredentialKind.values;

type Done = UnaryCallback<CredentialResponse>;

export function createCredentialMethods(context: RpcContext): Method[] {
  const change = (call: CallContext, invalid: MaybeError, credential_change: CredentialChange, done: Done) => {
    const error = invalid ?? checkSupport(context);
    if (error === undefined) proposeRequest(context, call, { credential_change }, done);
    else done(error);
  };
  return [
    unary(rpcs.tokenCreate, (call, request, done) =>
      change(call, checkTokenCreate(request) ?? rejectSecret(request.name), { token_create: request }, done),
    ),
    unary(rpcs.tokenRevoke, (call, request, done) =>
      change(call, rejectSecret(request.name) ?? rejectSecret(request.pool), { token_revoke: request }, done),
    ),
    unary(rpcs.hostRevoke, (call, request, done) =>
      change(call, checkNodeName(request.name), { host_revoke: request }, done),
    ),
    unary(rpcs.hostForget, (call, request, done) =>
      change(call, checkNodeName(request.name), { host_forget: request }, done),
    ),
    unary(rpcs.certificateRevoke, (call, request, done) =>
      change(call, checkCertificate(request), { certificate_revoke: request }, done),
    ),
    createExchangeMethod(context),
    createLogoutMethod(context),
    createEnrollMethod(context),
    createCheckInMethod(context),
    ...createReadMethods(context),
    createAccessExportMethod(context),
  ];
}

function checkSupport({ machine }: RpcContext): MaybeError {
  return machine.allMembersSupport(CREDENTIALS_MIN_VERSION) ? undefined : rosterError('TokensUnsupported');
}

/** Names are replicated and listed, so a secret that was passed by mistake must not become one. */
function rejectSecret(name: string): MaybeError {
  if (redactSecrets(name) === name) return undefined;
  return otherError(GrpcStatus.INVALID_ARGUMENT, 'expected a name, but got the secret of a token');
}

function checkNodeName(name: string): MaybeError {
  return checkHostName(name) ?? rejectSecret(name);
}

/** For changes that the caller's secret entitles it to, regardless of its user's permissions. */
function proposeAsMember(context: RpcContext, credential_change: CredentialChange, done: Done): void {
  const error = checkSupport(context);
  if (error !== undefined) done(error);
  else {
    context.node.propose({ credential_change, requester: INTERNAL_REQUESTER }, (result) =>
      done(completeResponse(context, result)),
    );
  }
}

function findOwnCredential({ machine }: RpcContext, { admission }: CallContext): Credential | undefined {
  return admission?.credential === undefined ? undefined : machine.auth.credentials.get(admission.credential.hash);
}

function buildHeader(context: RpcContext): Pick<CredentialResponse, 'header'> {
  return { header: createResponseHeader(context, context.machine.store.revision) };
}

// ---- logins

/** Takes the password rather than a login token, so that a stolen token cannot obtain one that outlives it. */
function createExchangeMethod(context: RpcContext): Method {
  return unary(rpcs.tokenExchange, (call, { user, password, hash, ttl_seconds }, done) => {
    const error = checkHash(hash) ?? checkTtl(ttl_seconds, LOGIN_TTL_SECONDS_MAX) ?? checkSupport(context);
    if (error !== undefined) return done(error);
    const issue = (auth_revision: number, onIssued: Done) =>
      proposeAsMember(context, { token_exchange: { user, hash, ttl_seconds, auth_revision } }, onIssued);
    logInWithPassword(context, call, { name: user, password }, issue, done);
  });
}

function createLogoutMethod(context: RpcContext): Method {
  return unary(rpcs.tokenLogout, (call, _request, done) => {
    const own = findOwnCredential(context, call);
    if (own?.kind === LOGIN) proposeAsMember(context, { token_revoke: { name: own.name, pool: '' } }, done);
    else done({ ...buildHeader(context), credentials: [], related: [] });
  });
}

// ---- hosts

function createEnrollMethod(context: RpcContext): Method {
  const { rejectedHosts } = context.security;
  return unary(rpcs.hostEnroll, (call, request, done) => {
    const { name } = request;
    const invalid = checkNodeName(name) ?? checkHash(request.hash);
    if (invalid !== undefined) return done(invalid);
    enroll(context, request, (result) => {
      if (!(result instanceof RosterError)) rejectedHosts.delete(name);
      else if (result.kind === 'refused') {
        rejectedHosts.add({ name, remote: call.remote, reason: result.message, time_ms: Date.now() });
      }
      done(result);
    });
  });
}

/** Only an enrollment that would change something reaches the log. */
function enroll(context: RpcContext, { join_secret, name, hash }: HostEnrollRequest, done: Done): void {
  const host_enroll = { join_hash: hashSecret(join_secret), name, hash };
  context.node.linearizableRead((error) => {
    const plan = error ?? checkSupport(context) ?? planEnrollment(context.machine.auth, host_enroll, Date.now());
    if (plan instanceof RosterError) done(plan);
    else if (plan.action === 'keep') done({ ...buildHeader(context), credentials: [plan.host], related: [] });
    else proposeAsMember(context, { host_enroll }, done);
  });
}

function createCheckInMethod(context: RpcContext): Method {
  return unary(rpcs.hostCheckIn, (call, request, done) => {
    const invalid = checkHostCheckIn(request);
    if (invalid !== undefined) return done(invalid);
    const respond = () => done({ ...buildHeader(context), pem: context.readCaBundle?.() ?? '' });
    const { boot_id, ca_digest } = request;
    const host = findOwnCredential(context, call);
    if (host?.kind !== HOST) return respond();
    if (ca_digest === host.ca_digest && (boot_id === '' || boot_id === host.boot_ids[0])) return respond();
    proposeAsMember(context, { host_check_in: { hash: host.hash, boot_id, ca_digest } }, (result) =>
      result instanceof RosterError ? done(result) : respond(),
    );
  });
}

/** Omits hosts that have enrolled through another member since. */
export function listRejectedHosts({ machine, security }: RpcContext): RejectedHost[] {
  const rejected = security.rejectedHosts.list(Date.now());
  if (rejected.length === 0) return [];
  const names = new Set(rejected.map(({ name }) => name));
  const enrolled = machine.auth.credentials.filter(({ kind, name }) => kind === HOST && names.has(name));
  const enrolledMs = new Map(enrolled.map(({ name, created_ms }) => [name, created_ms]));
  return rejected.filter(({ name, time_ms }) => (enrolledMs.get(name) ?? 0) < time_ms);
}

// ---- reads

function createReadMethods(context: RpcContext): Method[] {
  const { credentials } = context.machine.auth;
  return [
    unary(rpcs.identity, (call, _request, done) =>
      done({ ...buildHeader(context), user: call.admission?.user ?? '', credential: findOwnCredential(context, call) }),
    ),
    unary(rpcs.credentialList, (_call, { cursor }, done) => {
      const invalid = cursor === '' ? undefined : checkHash(cursor);
      if (invalid !== undefined) return done(invalid);
      const page = credentials.list(cursor, CREDENTIALS_PAGE_MAX + 1);
      const next = page[CREDENTIALS_PAGE_MAX]?.hash ?? '';
      done({ ...buildHeader(context), credentials: page.slice(0, CREDENTIALS_PAGE_MAX), next });
    }),
    unary(rpcs.caBundle, (_call, _request, done) =>
      done({ ...buildHeader(context), pem: context.readCaBundle?.() ?? '' }),
    ),
    unary(rpcs.rejectedHosts, (_call, _request, done) =>
      done({ ...buildHeader(context), hosts: listRejectedHosts(context) }),
    ),
    unary(rpcs.revocationList, (_call, _request, done) => {
      const [hosts, certificates] = [credentials.revokedHosts.list(), credentials.revokedCertificates.list()];
      done({ ...buildHeader(context), hosts, certificates });
    }),
  ];
}

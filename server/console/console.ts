/**
 * Serves the web console: its pages, its session, and the store API behind browser-specific guards. `/` redirects to
 * the console. Mounted before the rest of the HTTP app, whose CORS headers must not apply to cookie-authenticated
 * routes.
 */

import type { Context, Hono } from 'hono';
import { createMiddleware } from 'hono/factory';
import { describeTokenFault, isSecret } from '../../client/credentials/token-secret.ts';
import { RosterError, rosterError } from '../../core/errors.ts';
import { rpcs } from '../../core/rpc/table.ts';
import { parseObjectOrEmpty } from '../../model/json.ts';
import { isSecure, lacksClientCertificate } from '../api/http/access-control.ts';
import { isKnownHost, parseRequestHost } from '../api/http/browser-origin.ts';
import { BodyTooLarge, readBody } from '../api/http/request-body.ts';
import { ROSTER_VERSION } from '../config/version.ts';
import { Assets } from './assets.ts';
import { type ConsoleMode, findReadOnlyReason, isCrossOrigin, readConnection } from './guards.ts';
import { Logins } from './logins.ts';
import { renderError } from './render-error.ts';
import {
  buildCookieName,
  type CookieSession,
  deriveRequestToken,
  describePermissions,
  hasFullAccess,
  isRequestToken,
  REQUEST_TOKEN_HEADER,
  readClusterName,
  readSession,
  startSession,
} from './session.ts';
import { StoreApi, type StoreApiOptions } from './store-api.ts';

export interface ConsoleOptions extends StoreApiOptions {
  readonly mode: ConsoleMode;
  /** Allowed Host header values; see listKnownHosts. */
  readonly allowedHosts: ReadonlySet<string>;
  /** Called when a request is rejected because of its Host header. */
  readonly onHostRejected: (host: string) => void;
}

const ROOT_PATH = '/console/';
const API_PATH = '/console/api';
const LOGIN_BYTES_MAX = 4096;

const HEADERS: Readonly<Record<string, string>> = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  // The Referer header shows whether the browser opened the console through a proxy.
  'Referrer-Policy': 'same-origin',
  'X-Content-Type-Options': 'nosniff',
  'X-Frame-Options': 'DENY',
};

export function mountConsole(app: Hono, options: ConsoleOptions): void {
  const console = new Console(options);
  const { guard } = console;
  // Non-browser clients also request `/` and expect etcd's response.
  app.get('/', (c, next) => (c.req.header('accept')?.includes('text/html') ? c.redirect(ROOT_PATH.slice(1)) : next()));
  app.get('/console', (c) => c.redirect(ROOT_PATH.slice(1)));
  app.use(`${ROOT_PATH}*`, guard);
  app.get(`${API_PATH}/session`, (c) => console.serveSession(c));
  app.get(`${API_PATH}/answering`, (c) => console.serveReachability(c));
  app.post(`${API_PATH}/login`, (c) => console.login(c));
  app.post(`${API_PATH}/logout`, (c) => console.logout(c));
  app.all(`${API_PATH}/*`, (c) => console.store(c));
  app.get(`${ROOT_PATH}*`, (c) => console.servePage(c));
  app.all(`${ROOT_PATH}*`, (c) => c.text('method not allowed\n', 405));
}

class Console {
  /** Rejects unknown Host headers and cross-site requests, and adds the security headers. */
  readonly guard = createMiddleware(async (c, next) => {
    const rejection = this.#checkOrigin(c) ?? this.#checkCertificate(c);
    if (rejection === undefined) await next();
    else c.res = rejection;
    for (const [name, value] of Object.entries(HEADERS)) c.res.headers.set(name, value);
    // One user's data must not stay in the browser cache for the next user.
    if (c.req.path.startsWith(`${API_PATH}/`)) c.res.headers.set('Cache-Control', 'no-store');
  });
  readonly #options: ConsoleOptions;
  readonly #assets = new Assets();
  readonly #logins: Logins;
  readonly #api: StoreApi;
  readonly #cookieName: string;

  constructor(options: ConsoleOptions) {
    this.#options = options;
    this.#logins = new Logins(options.context);
    this.#api = new StoreApi(options, this.#logins);
    this.#cookieName = buildCookieName(options.context.identity.clusterId);
  }

  async servePage(c: Context): Promise<Response> {
    const path = c.req.path.slice(ROOT_PATH.length);
    const response = await this.#assets.serve(c, path === '' ? 'index.html' : path);
    return response ?? c.text('not found\n', 404);
  }

  /** Returns the current user and their permissions. */
  async serveSession(c: Context): Promise<Response> {
    const { context, mode } = this.#options;
    const { enabled } = context.machine.auth;
    const existing = readSession(c, this.#cookieName);
    const session = existing ?? startSession(c, this.#cookieName);
    const { clusterId, memberId } = context.identity;
    const user = enabled ? await this.#logins.resolveUser(session.login?.token) : undefined;
    return c.json({
      token: deriveRequestToken(session),
      auth: enabled,
      user: user ?? null,
      // Unlike after a logout, the same user can log in again and resume.
      expired: enabled && user === undefined && session.login !== undefined,
      ...describePermissions(enabled, context.machine.auth.permit(user ?? '')),
      readOnly: findReadOnlyReason(c, mode, enabled) ?? null,
      name: readClusterName(context),
      member: context.machine.membership.member(memberId)?.name ?? '',
      memberId: memberId.toString(16),
      clusterId: clusterId.toString(16),
      version: ROSTER_VERSION,
    });
  }

  /** Reports how many voters are reachable, so that a user who cannot log in can see why. */
  async serveReachability(c: Context): Promise<Response> {
    if (!this.#hasRequestToken(c, readSession(c, this.#cookieName))) return rejectBadToken(c);
    const { members } = (await this.#options.cluster.read()) as { members: readonly MemberReachability[] };
    const voters = members.filter(({ role }) => role !== 'learner');
    return c.json({ all: voters.length, answering: voters.filter(({ reachable }) => reachable).length });
  }

  async login(c: Context): Promise<Response> {
    const session = readSession(c, this.#cookieName);
    if (!this.#hasRequestToken(c, session)) return rejectBadToken(c);
    const body = await readBody(c, LOGIN_BYTES_MAX);
    const { name, password } = body instanceof BodyTooLarge ? {} : parseObjectOrEmpty(body.toString('utf8'));
    if (typeof name !== 'string' || typeof password !== 'string') {
      return c.json({ error: 'expected a JSON object with the string fields "name" and "password"' }, 400);
    }
    const fault = name === '' && password !== '' && !isSecret(password) ? describeTokenFault(password) : undefined;
    if (fault !== undefined) return c.json({ error: `the token ${fault}` }, 400);
    const result = await this.#api.call(rpcs.authenticate.http[0]!, { name, password }, undefined, readConnection(c));
    if (result instanceof RosterError) return renderError(c, result);
    // Revoke the previous login, which other tabs may still be using.
    if (session.login !== undefined) await this.#logins.end(session.login.token);
    const token = String(result.token);
    return c.json({ token: deriveRequestToken(startSession(c, this.#cookieName, { user: name, token })) });
  }

  async logout(c: Context): Promise<Response> {
    const session = readSession(c, this.#cookieName);
    if (!this.#hasRequestToken(c, session)) return rejectBadToken(c);
    if (session.login !== undefined) await this.#logins.end(session.login.token);
    return c.json({ token: deriveRequestToken(startSession(c, this.#cookieName)) });
  }

  /** Forwards all other `/console/api/` requests to the store API. */
  async store(c: Context): Promise<Response> {
    const { context, mode } = this.#options;
    const connection = readConnection(c);
    const session = readSession(c, this.#cookieName);
    const target = extractApiTarget(c);
    const path = target.split('?', 1)[0]!;
    if (session === undefined) return rejectBadToken(c);
    // A WebSocket cannot send the header, so live.ts checks the token in its first message.
    if (connection.webSocket === true) {
      if (path !== '/live') return c.text('not found\n', 404);
    } else if (!this.#hasRequestToken(c, session)) return rejectBadToken(c);
    const { enabled } = context.machine.auth;
    const reason = findReadOnlyReason(c, mode, enabled);
    if (reason !== undefined && StoreApi.changes(c.req.method, path)) {
      return c.json({ error: READ_ONLY_MESSAGES[reason], code: 'ReadOnly' }, 403);
    }
    const token = enabled ? session.login?.token : undefined;
    if (lacksClientCertificate(connection) && (await this.#logins.resolveUser(token)) === undefined) {
      return renderError(c, rosterError(token === undefined ? 'UserEmpty' : 'InvalidAuthToken'));
    }
    if (path === '/cluster') return this.#serveCluster(c, token);
    const environment = { ...connection, requestToken: deriveRequestToken(session) };
    const response = await this.#api.forward(c.req.raw, target, token, environment);
    // Copy the response, because the guard adds headers and a fetch response's headers are immutable.
    const copy = new Response(response.body, response);
    // Otherwise the browser would show its own password prompt.
    copy.headers.delete('WWW-Authenticate');
    return copy;
  }

  async #serveCluster(c: Context, token: string | undefined): Promise<Response> {
    const { context, cluster } = this.#options;
    const status = await this.#api.call(rpcs.status.http[0]!, {}, token, readConnection(c));
    if (status instanceof RosterError) return renderError(c, status);
    const { auth } = context.machine;
    const user = await this.#logins.resolveUser(token);
    const isRoot = hasFullAccess(auth.enabled, auth.permit(user ?? ''));
    return c.json({ ...(await cluster.read()), enrollment: isRoot ? await cluster.readEnrollment() : null });
  }

  #hasRequestToken(c: Context, session: CookieSession | undefined): session is CookieSession {
    return session !== undefined && isRequestToken(session, c.req.header(REQUEST_TOKEN_HEADER));
  }

  /** Without authentication, there is no login page that a caller without a certificate could use. */
  #checkCertificate(c: Context): Response | undefined {
    const isAllowed = this.#options.context.machine.auth.enabled || !lacksClientCertificate(readConnection(c));
    return isAllowed ? undefined : renderError(c, rosterError('CertificateRequired'));
  }

  #checkOrigin(c: Context): Response | undefined {
    const { allowedHosts, onHostRejected } = this.#options;
    // Over TLS, the certificate already prevents DNS rebinding.
    if (!isSecure(readConnection(c)) && !isKnownHost(c, allowedHosts)) {
      const host = parseRequestHost(c);
      onHostRejected(host);
      return c.text(
        `Host ${JSON.stringify(host)} is not allowed. ` +
          'Open the console by IP address, or add the hostname to --host-whitelist.\n',
        421,
      );
    }
    // Other sites may link to the pages but must not call the API.
    if (c.req.path.startsWith(`${API_PATH}/`) && isCrossOrigin(c)) {
      return c.json({ error: 'cross-origin requests are not allowed', code: 'OtherSite' }, 403);
    }
    return undefined;
  }
}

interface MemberReachability {
  readonly role: string;
  readonly reachable: boolean;
}

const READ_ONLY_MESSAGES = {
  flag: 'the console is read-only: the server was started with --console=read-only',
  remote: 'the console is read-only: while authentication is disabled, changes are only allowed from localhost',
};

/** On this error, the page reloads its session and retries the request. */
function rejectBadToken(c: Context): Response {
  return c.json({ error: `the ${REQUEST_TOKEN_HEADER} header does not match this session`, code: 'BadToken' }, 403);
}

/**
 * Returns the path and query relative to the API root. Uses the raw request target if possible, because URL parsing can
 * alter characters in keys.
 */
function extractApiTarget(c: Context): string {
  const { incoming, target } = readConnection(c);
  const raw = incoming?.url ?? target ?? '';
  if (raw.startsWith(`${API_PATH}/`)) return raw.slice(API_PATH.length);
  const { pathname, search } = new URL(c.req.url);
  return pathname.slice(API_PATH.length) + search;
}

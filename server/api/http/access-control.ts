/** Header-based browser access control: etcd's --cors and --host-whitelist. Each call checks permissions separately. */
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import type { Context, MiddlewareHandler } from 'hono';
import { parseOrigin } from '../../../lib/flags/values.ts';
import { isCertificateMissing, readCommonName } from '../../../lib/grpc/http2/common-name.ts';
import {
  isCrossOriginPage,
  isInsecurePage,
  isKnownHost,
  isLoopbackPage,
  parseHostname,
  readRequestHost,
} from './browser-origin.ts';

/** A request's connection details: the HTTP/1.1 message, or the listener's information about an HTTP/2 connection. */
export interface HttpEnvironment {
  readonly incoming?: { readonly socket: Duplex };
  /** These three are set instead of `incoming` for HTTP/2 streams. */
  readonly remote?: string;
  readonly commonName?: string | undefined;
  readonly lacksCertificate?: boolean;
}

/** Returns the common name of the client's certificate, if there is one. */
export function readClientCommonName(environment: HttpEnvironment | undefined): string | undefined {
  const socket = environment?.incoming?.socket;
  return socket === undefined ? environment?.commonName : readCommonName(socket);
}

/** Whether the client omitted its certificate on a listener with --client-cert-optional. */
export function lacksClientCertificate(environment: HttpEnvironment | undefined): boolean {
  const socket = environment?.incoming?.socket;
  return socket === undefined ? environment?.lacksCertificate === true : isCertificateMissing(socket);
}

export interface AccessControl {
  /** The other origins whose pages may call this server, normalized, or just `*`. */
  readonly cors: readonly string[];
  /** Allowed Host header values, or just `*`. Not checked over TLS, where the certificate identifies the server. */
  readonly hostWhitelist: readonly string[];
  /** Called when a request is rejected because of its Host header. */
  readonly onHostRejected?: (host: string) => void;
  readonly onCrossSiteRequest?: (origin: string) => void;
}

const MISDIRECTED_REQUEST = 421;
/** Additional headers that pages may send to `/kv/` and read from its responses. */
const KV_ALLOWED_HEADERS = ', if-match, if-none-match, last-event-id, x-roster-author, x-roster-reason';
const KV_EXPOSED_HEADERS =
  'etag, x-roster-revision, x-roster-create-revision, x-roster-version, x-roster-lease, x-roster-count';
/** Without TLS, a request for a script or an image does not reveal its page, so the browser must withhold the response. */
const NO_CORS_HEADERS = { 'Cross-Origin-Resource-Policy': 'same-origin' };

const COMMON_NAME_IGNORED_MESSAGE =
  'CommonName of client sending a request against gateway will be ignored and not used as expected';

/**
 * Rejects unknown hosts and other sites' pages, responds to OPTIONS and adds the CORS headers (etcd:
 * embed.accessController).
 */
export function accessControl(control: AccessControl): MiddlewareHandler {
  const { cors, hostWhitelist, onHostRejected, onCrossSiteRequest } = control;
  const allowsAny = cors.includes('*');
  return async (c, next) => {
    if (!hostWhitelist.includes('*') && !isSecure(c.env as HttpEnvironment | undefined)) {
      const host = parseHostname(readRequestHost(c));
      if (!hostWhitelist.includes(host)) {
        onHostRejected?.(host);
        return c.text(formatUnknownHostError(host), MISDIRECTED_REQUEST);
      }
    }
    const origin = c.req.header('origin');
    const isAllowed = allowsAny || (origin !== undefined && (isListed(cors, origin) || isLoopbackPage(c)));
    if (!isAllowed && isCrossOriginPage(c)) return rejectPage(c, origin ?? 'another site', onCrossSiteRequest);
    const headers = isAllowed ? buildCorsHeaders(allowsAny ? '*' : origin!, allowsAny, c.req.path) : NO_CORS_HEADERS;
    if (c.req.method === 'OPTIONS') return c.body(null, 200, headers);
    await next();
    for (const [name, value] of Object.entries(headers)) c.res.headers.set(name, value);
    return undefined;
  };
}

/**
 * Rejects pages that may have reached this member by DNS rebinding, which makes another site look like the member's
 * own. Other clients may use any hostname. With TLS or authentication, such a page gains nothing.
 */
export function rejectRebinding(
  { cors, onCrossSiteRequest }: AccessControl,
  knownHosts: ReadonlySet<string>,
  authEnabled: () => boolean,
): MiddlewareHandler {
  return async (c, next) => {
    const isExempt = authEnabled() || isSecure(c.env as HttpEnvironment | undefined) || cors.includes('*');
    if (isExempt || !isInsecurePage(c) || isKnownHost(c, knownHosts)) return next();
    const page = c.req.header('origin') ?? `http://${readRequestHost(c)}`;
    return isListed(cors, page) ? next() : rejectPage(c, page, onCrossSiteRequest);
  };
}

function isListed(cors: readonly string[], origin: string): boolean {
  return cors.includes(parseOrigin(origin) ?? '');
}

function rejectPage(c: Context, site: string, onRejected: AccessControl['onCrossSiteRequest']): Response {
  onRejected?.(site);
  const allowed = parseOrigin(site) ?? 'https://HOST';
  return c.text(
    `Cross-origin request from ${site} rejected. To allow it, start the member with --cors ${allowed}\n`,
    403,
  );
}

/**
 * Rejects calls whose client certificate has a common name while auth is enabled. The gateway ignores certificates, so
 * a client that relies on one must get an error (CVE-2018-16886).
 */
export function rejectCommonNames(authEnabled: () => boolean): MiddlewareHandler {
  return async (c, next) => {
    if (authEnabled() && readClientCommonName(c.env as HttpEnvironment | undefined) !== undefined)
      return c.text(`${COMMON_NAME_IGNORED_MESSAGE}\n`, 400);
    await next();
    return undefined;
  };
}

function buildCorsHeaders(origin: string, allowsAnyOrigin: boolean, path: string): Record<string, string> {
  const plain = path.startsWith('/kv/');
  return {
    'Access-Control-Allow-Methods': 'POST, GET, OPTIONS, PUT, DELETE',
    'Access-Control-Allow-Origin': origin,
    'Access-Control-Allow-Headers': `accept, content-type, authorization${plain ? KV_ALLOWED_HEADERS : ''}`,
    ...(plain ? { 'Access-Control-Expose-Headers': KV_EXPOSED_HEADERS } : {}),
    // A cache must not return one origin's response to another.
    ...(allowsAnyOrigin ? {} : { Vary: 'Origin' }),
  };
}

/** HTTP/2 requests reach the app only over TLS. */
export function isSecure(environment: HttpEnvironment | undefined): boolean {
  const socket = environment?.incoming?.socket;
  return socket === undefined ? environment !== undefined && 'commonName' in environment : socket instanceof TLSSocket;
}

/** Matches etcd's message (embed.errCVE20185702). */
function formatUnknownHostError(host: string): string {
  return `
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist ${JSON.stringify(host)}

This requirement has been added to help prevent "DNS Rebinding" attacks (CVE-2018-5702).

`;
}

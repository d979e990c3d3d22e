/** Header-based browser access control: etcd's --cors and --host-whitelist. Each call checks permissions separately. */
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import type { Context, MiddlewareHandler } from 'hono';
import { parseOrigin } from '../../../lib/flags/values.ts';
import { isCertificateMissing, readCommonName } from '../../../lib/grpc/http2/common-name.ts';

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
  /** Normalized origins, or just `*`. */
  readonly cors: readonly string[];
  /** Allowed Host header values, or just `*`. Not checked over TLS, where the certificate identifies the server. */
  readonly hostWhitelist: readonly string[];
  /** Called when a request is rejected because of its Host header. */
  readonly onHostRejected?: (host: string) => void;
  /** Whether to reject cross-site requests. Takes precedence over {@link cors}. */
  readonly rejectsCrossSite?: () => boolean;
  readonly onCrossSiteRequest?: (origin: string) => void;
}

const MISDIRECTED_REQUEST = 421;
/** Additional headers that pages may send to `/kv/` and read from its responses. */
const KV_ALLOWED_HEADERS = ', if-match, if-none-match, last-event-id, x-roster-author, x-roster-reason';
const KV_EXPOSED_HEADERS =
  'etag, x-roster-revision, x-roster-create-revision, x-roster-version, x-roster-lease, x-roster-count';

const COMMON_NAME_IGNORED_MESSAGE =
  'CommonName of client sending a request against gateway will be ignored and not used as expected';

/** Rejects unknown hosts, responds to OPTIONS and adds the CORS headers (etcd: embed.accessController). */
export function accessControl(control: AccessControl): MiddlewareHandler {
  const { cors, hostWhitelist, onHostRejected, rejectsCrossSite, onCrossSiteRequest } = control;
  const matchOrigin = (sent: string | undefined) => {
    if (cors.includes('*')) return '*';
    const origin = sent === undefined ? undefined : parseOrigin(sent);
    return origin !== undefined && cors.includes(origin) ? sent : undefined;
  };
  return async (c, next) => {
    if (!hostWhitelist.includes('*') && !isSecure(c.env as HttpEnvironment | undefined)) {
      const host = parseHostname(c.req.header('host') ?? new URL(c.req.url).host);
      if (!hostWhitelist.includes(host)) {
        onHostRejected?.(host);
        return c.text(formatUnknownHostError(host), MISDIRECTED_REQUEST);
      }
    }
    if (rejectsCrossSite?.() === true && isCrossSite(c)) {
      const site = c.req.header('origin') ?? 'another site';
      onCrossSiteRequest?.(site);
      return c.text(formatCrossSiteError(site), 403);
    }
    const origin = matchOrigin(c.req.header('origin'));
    const headers = origin === undefined ? {} : buildCorsHeaders(origin, cors.includes('*'), c.req.path);
    if (c.req.method === 'OPTIONS') return c.body(null, 200, headers);
    await next();
    for (const [name, value] of Object.entries(headers)) c.res.headers.set(name, value);
    return undefined;
  };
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

const LOOPBACK_NAME = /^(?:(?:.+\.)?localhost|127(?:\.\d+){3}|::1)$/;

/**
 * Whether the request comes from a page served by neither this server nor localhost. Behind a proxy, the Host header
 * may differ from the page's host, but browsers still report the request as same-origin.
 */
function isCrossSite(c: Context): boolean {
  const site = c.req.header('sec-fetch-site');
  if (site === 'same-origin' || site === 'none') return false;
  const origin = c.req.header('origin');
  if (origin !== undefined) {
    const host = URL.canParse(origin) ? new URL(origin).host : '';
    return host !== c.req.header('host') && !LOOPBACK_NAME.test(parseHostname(host));
  }
  // Read-only requests can lack an Origin header. Allow them cross-site only for navigation, such as following a link.
  return site === 'cross-site' && c.req.header('sec-fetch-mode') !== 'navigate';
}

function formatCrossSiteError(site: string): string {
  const allowed = parseOrigin(site) ?? 'https://HOST';
  return (
    `Cross-origin request from ${site} rejected because authentication is disabled. ` +
    `To allow it, start the server with --cors ${allowed}\n`
  );
}

/** HTTP/2 requests reach the app only over TLS. */
export function isSecure(environment: HttpEnvironment | undefined): boolean {
  const socket = environment?.incoming?.socket;
  return socket === undefined ? environment !== undefined && 'commonName' in environment : socket instanceof TLSSocket;
}

/** Strips the port and any IPv6 brackets. */
export function parseHostname(host: string): string {
  return host.replace(/:\d*$/, '').replace(/^\[|\]$/g, '');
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

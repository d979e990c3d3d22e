/** What a request's headers reveal about the web page that made it. */
import { hostname } from 'node:os';
import type { Context } from 'hono';

/** Matches IPv4 addresses and unbracketed IPv6 addresses. These are safe because DNS rebinding requires a hostname. */
const IP_ADDRESS = /^(?:\d{1,3}(?:\.\d{1,3}){3}|[0-9a-f]*:[0-9a-f:.]*)$/i;
const LOOPBACK_NAME = /^(?:(?:.+\.)?localhost|127(?:\.\d+){3}|::1)$/;

/** Strips the port and any IPv6 brackets. */
export function parseHostname(host: string): string {
  return host.replace(/:\d*$/, '').replace(/^\[|\]$/g, '');
}

/** Includes the port. An HTTP/2 request has no Host header. */
export function readRequestHost(c: Context): string {
  return c.req.header('host') ?? new URL(c.req.url).host;
}

export function parseRequestHost(c: Context): string {
  return parseHostname(readRequestHost(c)).toLowerCase();
}

/** Whether the request was sent to a loopback address, from a page on such an address if it names one. */
export function isLoopbackPage(c: Context): boolean {
  const pages = [c.req.header('origin'), c.req.header('referer')].filter((url) => url !== undefined);
  const hosts = [parseRequestHost(c), ...pages.map((url) => parseHostname(parseUrlHost(url)))];
  return hosts.every((host) => LOOPBACK_NAME.test(host));
}

/**
 * Whether the request comes from a page that this server did not serve. Behind a proxy, the Host header may differ from
 * the page's host, but browsers still report the request as same-origin.
 */
export function isCrossOriginPage(c: Context): boolean {
  const site = c.req.header('sec-fetch-site');
  if (site === 'same-origin' || site === 'none') return false;
  const origin = c.req.header('origin');
  if (origin !== undefined) return parseUrlHost(origin) !== readRequestHost(c);
  // Read-only requests can lack an Origin header. Allow them only for navigation, such as following a link.
  return site !== undefined && c.req.header('sec-fetch-mode') !== 'navigate';
}

/**
 * Whether a browser made the request for a page without TLS, which DNS rebinding needs. Browsers send Sec-Fetch-Site
 * only to HTTPS and localhost, and send Origin with everything but reads.
 */
export function isInsecurePage(c: Context): boolean {
  if (c.req.header('sec-fetch-site') !== undefined) return false;
  const origin = c.req.header('origin');
  if (origin !== undefined) return !origin.startsWith('https:');
  // PowerShell also calls itself Mozilla, but names no language.
  return c.req.header('user-agent')?.startsWith('Mozilla/') === true && c.req.header('accept-language') !== undefined;
}

/**
 * Whether the Host header names this member. In a DNS rebinding attack, another site's name resolves to this host, but
 * its pages still send that site's name.
 */
export function isKnownHost(c: Context, names: ReadonlySet<string>): boolean {
  const host = parseRequestHost(c);
  return IP_ADDRESS.test(host) || LOOPBACK_NAME.test(host) || names.has(host);
}

/** Returns the member's hostnames: the OS hostname, the hosts in its URLs, and --host-whitelist. */
export function listKnownHosts(urls: readonly string[], hostWhitelist: readonly string[]): Set<string> {
  const names = [hostname(), ...urls.map((url) => parseHostname(new URL(url).host)), ...hostWhitelist];
  return new Set(names.map((name) => name.toLowerCase()));
}

function parseUrlHost(url: string): string {
  return URL.canParse(url) ? new URL(url).host : '';
}

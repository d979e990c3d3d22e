/** The directives that the template shares with the locations of routes that have options. */
import { OWN_HEADERS } from '../common/header-aliases.ts';
import { REQUEST_ID_HEADER } from '../common/request-id.ts';
import { ATTEMPTS_MAX, REMOVED_HEADERS } from '../common/setup.ts';
import { listNginxAliases } from './header-aliases.ts';

/** By name. An empty value removes the header. */
export type Headers = Readonly<Record<string, string>>;

export const REQUEST_HEADERS: Headers = {
  Host: '$host$roster_port',
  Upgrade: '$roster_upgrade',
  Connection: '$roster_connection',
  'X-Real-IP': '$remote_addr',
  'X-Forwarded-For': '$remote_addr',
  'X-Forwarded-Proto': '$roster_scheme',
  'X-Forwarded-Host': '$host$roster_port',
  'X-Forwarded-Prefix': '$roster_prefix',
  ...Object.fromEntries(REMOVED_HEADERS.map((name) => [name, '""'])),
  'CDN-Loop': '"roster, $http_cdn_loop"',
};

export const ID_HEADERS: Headers = { [REQUEST_ID_HEADER]: '$roster_id' };

export const ALIAS_HEADERS: Headers = Object.fromEntries(listNginxAliases(OWN_HEADERS).map((name) => [name, '""']));

export const formatHeaders = (headers: Headers, separator = ' '): string =>
  Object.entries(headers)
    .map(([name, value]) => `proxy_set_header ${name} ${value};`)
    .join(separator);

/** nginx's own retries would repeat a request that an instance has received. The location `retry` never does. */
export const formatBuffering = (retry: string): string =>
  'proxy_next_upstream off; proxy_request_buffering on; client_max_body_size 1m; client_body_buffer_size 1m; ' +
  `recursive_error_pages on; error_page 502 504 = ${retry};`;

/**
 * Starts a retry location. Once an instance may have received the request, it continues in the location that is named
 * `prefix` and the status.
 */
export const formatRetryCondition = (prefix: string): string =>
  `if ($upstream_status ~ "(?<roster_status>50[24])$") { set $roster_location ${prefix}$roster_status; }
    if ($upstream_bytes_sent !~ "^0(?: : 0){0,${ATTEMPTS_MAX - 2}}$") { error_page 598 = $roster_location; return 598; }`;

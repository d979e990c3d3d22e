/** The built-in template for nginx. It fills the `http` block, which it may share with hand-written sites. */
import { dirname, join } from 'node:path';
import { readFileOrEmpty } from '../../../lib/files/read-file.ts';
import { DOT_SEGMENT, UNREADABLE_PATH } from '../../../model/routes/path-patterns.ts';
import { PROBE_HEADER } from '../../routes/route-probe.ts';
import { escapeDots } from '../../routes/site-view.ts';
import { isAtLeast } from '../common/build.ts';
import { ACME_PATTERN, TOKEN_PATTERN, VALIDATION_PATHS } from '../common/challenge.ts';
import {
  ACME_PATH,
  ATTEMPTS_MAX,
  formatHttpsPort,
  HEADER,
  LOOP,
  type ProxyBuild,
  type TemplateOptions,
  toSeconds,
  VALID_HOST,
} from '../common/setup.ts';
import { ENDPOINT, joinPatterns } from '../common/validated-text.ts';
import { formatLogFormat, formatLogMaps } from './access-log.ts';
import { CHOOSE_COOKIE, CHOOSE_SIDE, formatSides } from './canary.ts';
import { IDLE_TIMEOUT } from './connection-pools.ts';
import {
  ALIAS_HEADERS,
  formatBuffering,
  formatHeaders,
  formatRetryCondition,
  ID_HEADERS,
  REQUEST_HEADERS,
} from './directives.ts';
import { CONNECTIONS_PER_WORKER, formatListen, formatRealIpSources, formatTlsListen, hasHttp2 } from './listeners.ts';
import { formatPageResponse, formatPageVariables } from './maintenance.ts';
import { CHOOSE_ID, RETURN_ID, RETURN_ID_BY_DEFAULT } from './request-id.ts';
import { formatStreamBlock, formatStreamModule } from './tcp-routes.ts';

/** confd/traffic/nginx-lines.ts parses this. */
const COUNTS_FORMAT =
  '$roster_route|$status|$request_time|$upstream_addr|$upstream_status|$upstream_bytes_sent|$upstream_header_time|$request_completion';

/** nginx rejects a second directive of the same name, so each of these is omitted if an include file sets it. */
const DEFAULTS = [
  'large_client_header_buffers 4 16k',
  'client_max_body_size 0',
  // Also HTTP/2's flow control window for uploads.
  'client_body_buffer_size 512k',
  'proxy_http_version 1.1',
  'proxy_buffering off',
  'proxy_request_buffering off',
  'proxy_buffer_size 16k',
  'proxy_buffers 8 16k',
  'proxy_headers_hash_max_size 4096',
  'proxy_headers_hash_bucket_size 128',
  'proxy_connect_timeout 1s',
  'proxy_read_timeout 60s',
  `proxy_next_upstream_tries ${ATTEMPTS_MAX}`,
];
const HTTP2_DEFAULTS = ['http2_body_preread_size 256k'];
/** Before 1.19.7, HTTP/2 has its own, smaller limits. */
const OLD_HTTP2_DEFAULTS = ['http2_max_field_size 16k', 'http2_max_header_size 64k'];

/** Each list of digests must fit in a word, which nginx limits to 4 KiB. */
const DIGESTS_PER_LIST = 12;

const SERVER = String.raw`\n  server ${ENDPOINT} weight=[1-9][\w= ]*;`;

/** An upstream, a server, the hosts of a `server` block, their digests, and a route without a path or options. */
export const VALIDATED_TEXT = joinPatterns(
  String.raw`\nupstream [\da-f]{24}\.[\w.:-]+ \{(?:${SERVER})+(?:\n  keepalive .*)?\n\}`,
  SERVER,
  String.raw`\n  server_name ~.*`,
  String.raw`\n  set \$roster_key "\$roster_probe .*\n.*`,
  String.raw`\n  if \(\$roster_site = .* set \$roster_location @(?:503; \}|([\w.:-]+); \}\n  location @\1 \{ proxy_next.*\n.*)`,
);

export const hasMaps = ({ details }: ProxyBuild): boolean => !details.includes('--without-http_map_module');

function listHttp2Defaults(build: ProxyBuild): string[] {
  if (!hasHttp2(build)) return [];
  return isAtLeast(build, '1.19.7') ? HTTP2_DEFAULTS : [...HTTP2_DEFAULTS, ...OLD_HTTP2_DEFAULTS];
}

/** Without this, a reload closes a connection on which its client may just be sending the next request. */
function listKeepAliveDefaults(build: ProxyBuild): string[] {
  return isAtLeast(build, '1.27.4') ? ['keepalive_min_timeout 1s'] : [];
}

/** A build from another distribution may default to the group `nobody`, which Debian calls `nogroup`. */
function formatUser({ details }: ProxyBuild): string {
  const isNeeded = process.geteuid?.() === 0 && !details.includes('--user=');
  return isNeeded && /^nogroup:/m.test(readFileOrEmpty('/etc/group')) ? 'user nobody nogroup;\n' : '';
}

/** The top of a main file for `roster confd --proxy`. The caller closes the `http` block. */
function formatMainStart({ build, oldWorkerTimeoutMs }: TemplateOptions): string {
  const tempPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  return `daemon off;
${formatUser(build)}error_log stderr;
worker_processes auto;
worker_shutdown_timeout ${toSeconds(oldWorkerTimeoutMs)};
events { worker_connections ${CONNECTIONS_PER_WORKER}; }
http {
access_log off;
ssl_protocols TLSv1.2 TLSv1.3;
${tempPaths.join('\n')}
`;
}

/** Next to the distribution's logs, where they are rotated. */
function findAccessLog({ details }: ProxyBuild): string {
  const path =
    /--http-log-path=(\S+)/.exec(details)?.[1] ?? (details ? 'logs/access.log' : '/var/log/nginx/access.log');
  return path.startsWith('/dev/') ? path : join(dirname(path), 'roster-access.log');
}

/** Before 1.19.4, the handshake can only be failed with a certificate that does not load. */
function formatHandshakeRejection(build: ProxyBuild): string {
  if (isAtLeast(build, '1.19.4')) return 'ssl_reject_handshake on;';
  return 'ssl_certificate data:$roster_none; ssl_certificate_key data:$roster_none; set $roster_none "";';
}

function formatTrustedPeers({ trustedProxies }: TemplateOptions): string {
  if (trustedProxies.length === 0) return '';
  return `\ngeo $realip_remote_addr $roster_trusted { ${trustedProxies.map((range) => `${range} 1;`).join(' ')} }`;
}

/** The client is the last address in the header that is not a trusted proxy. */
function formatForwarding({ trustedProxies, proxyProtocolPeers }: TemplateOptions): string {
  if (proxyProtocolPeers.length > 0)
    return `\n  ${formatRealIpSources(proxyProtocolPeers)}\n  real_ip_header proxy_protocol;`;
  if (trustedProxies.length === 0) return '';
  return `
  ${formatRealIpSources(trustedProxies)}
  real_ip_header X-Forwarded-For;
  real_ip_recursive on;
  set $roster_key $roster_trusted,$http_x_forwarded_proto;
${['http', 'https'].map((scheme) => `  if ($roster_key ~* "^1(?:,.*)?, *${scheme}$") { set $roster_scheme ${scheme}; }`).join('\n')}`;
}

function formatRedirect({ redirectsToHttps, httpPort, httpsPort }: TemplateOptions): string {
  if (!redirectsToHttps) return '';
  const condition = `http(?!\\Q${ACME_PATH}\\E)/`;
  return `
{{- if $first.Certificate}}
  set $roster_key "$roster_port $roster_scheme$uri";
  if ($roster_key ~ "^:${httpPort} ${condition}") { return 308 https://$host${formatHttpsPort(httpsPort)}$request_uri; }
  if ($roster_key ~ "^\\S* ${condition}") { return 308 https://$host$request_uri; }
{{- end}}`;
}

/**
 * Follows the choice of the route, because a route that exists only for ACME challenges must stay reachable. A request that
 * a trusted proxy has received over HTTPS is not redirected, which would be a loop.
 */
function formatClientCertificateRule({ httpPort, httpsPort }: TemplateOptions): string {
  return `
{{- if and $ .NeedsClientCertificate}}
  set $roster_key "$scheme $roster_scheme $roster_port";
  if ($roster_path = ${ACME_PATH.slice(0, -1)}) { set $roster_key ""; }
{{- if $first.Certificate}}
  if ($roster_key = "http http :${httpPort}") { return 308 https://$host${formatHttpsPort(httpsPort)}$request_uri; }
  if ($roster_key ~ "^http http ") { return 308 https://$host$request_uri; }
{{- end}}
  if ($roster_key ~ "^http ") { return 403; }
{{- end}}`;
}

export function formatNginxTemplate(options: TemplateOptions): string {
  const { build, hasAccessLog, httpPort } = options;
  const http2Defaults = listHttp2Defaults(build);
  const defaults = [...DEFAULTS, ...http2Defaults, ...listKeepAliveDefaults(build)].map(
    (line) => `{{- if not (in $overridden "${line.split(' ')[0]}")}}\n  ${line};{{end}}`,
  );
  const noPool = isAtLeast(build, '1.29.7') ? '\n  keepalive 0;' : '';
  const pool = `{{if and .Pooled $.PoolSize}}\n  keepalive {{$.PoolSize}}; keepalive_timeout ${IDLE_TIMEOUT};{{else}}${noPool}{{end}}`;
  // The directives of a copy may set headers whose aliases nothing removes.
  const formatUnderscores = (condition = ''): string =>
    options.isCopy ? '' : `{{if and $ $.AllowsUnderscores${condition}}}\n  underscores_in_headers on;{{end}}`;
  const returnsIds = `(and $ $.CanDefineMaps ${hasMaps(build)})`;
  // An empty path selects stderr. /dev/stdout cannot be opened if it is a socket, as it is under systemd.
  const accessLog = `{{if .RunDir}}""{{else}}${findAccessLog(build)}{{end}} roster if=$roster_logged`;
  return `${HEADER}
{{- if .RunDir}}
${formatStreamModule(options)}${formatMainStart(options)}
{{- end}}
{{- $groups := or .Groups routes}}

{{- define "guards"}}
  ${hasAccessLog ? `access_log ${accessLog};` : '{{if not .CountsFile}}access_log off;{{end}}'}
{{- with .CountsFile}}
  access_log "{{.}}" roster_route_counts buffer=64k flush=200ms if=$roster_counted;
{{- end}}
  uninitialized_variable_warn off;
{{- /* Subrequests and internal redirects share the request's variables, so they cannot be routed. */}}
  if ($roster_location) { set $roster_internal 1; break; }
  set $roster_location @404;
  set $roster_logged 1;
  ${CHOOSE_ID}
{{- if not ${returnsIds}}}
  set $roster_reply_id "";
{{- end}}
{{- with .CountsFile}}
{{- /* The renderer creates these files while it reads the log, so the log cannot grow without it. */}}
  if ($msec ~ "^(?<roster_key>[0-9]+)[0-9][.]") { set $roster_counted 0; }
  if (-f "{{.}}.$roster_key") { set $roster_counted 1; }
{{- end}}
  set $roster_scheme $scheme;${formatForwarding(options)}
  set $roster_key "$request_method $remote_addr $http_${PROBE_HEADER.toLowerCase().replaceAll('-', '_')}";
  if ($roster_key = "OPTIONS 127.0.0.1 1") { set $roster_logged 0; set $roster_counted 0; set $roster_probe @$roster_site; }
  if ($host !~ "${VALID_HOST}") { return 400; }
  if ($http_host !~* "${VALID_HOST}") { return 400; }
  if ($request_uri ~* "^[^?]*${DOT_SEGMENT}(/|%2f|[?#]|$)") { return 400; }
{{- with $challenge := .Challenge}}
  set $roster_key "$host $uri";
{{- range .Patterns}}{{if $challenge.Thumbprint}}
  if ($roster_key ~ "^{{.}} ${ACME_PATTERN}(?<roster_token>${TOKEN_PATTERN})\\z") { return 200 "$roster_token.{{$challenge.Thumbprint}}"; }
{{- end}}
  if ($roster_key ~ "^{{.}} (?:${VALIDATION_PATHS.map(escapeDots).join('|')})") { return 404; }
{{- end}}{{end}}
{{- end}}

{{- $buffered := "${formatBuffering('@retry')}"}}

{{- define "probe"}}";
  if ($roster_key ~ "^(@\\S*)(?= ).* \\1=(?<roster_digest>\\w+)") { return 200 $roster_digest; }
{{- end}}

{{- define "upstream"}}
{{- range .Servers}}
  server {{.Endpoint}} weight={{.Weight}} max_fails=3 fail_timeout=2s;
{{- end}}
{{- /* Errors on one URL count against an instance too. If they rule out every instance, the backups keep serving. */}}
{{- if gt (len .Servers) 1}}{{range .Servers}}
  server {{.Endpoint}} weight={{.Weight}} max_fails=0 backup;
{{- end}}{{end}}
{{- end}}

{{- with certificates}}
# Certificates: {{.Digest}}
{{- end}}

${formatLogFormat(options)}${formatTrustedPeers(options)}
{{- if .CountsFile}}
log_format roster_route_counts '${COUNTS_FORMAT}';
{{- end}}
{{with .GlobalInclude}}
{{.}}
{{end}}
{{- if ${returnsIds}}}
${RETURN_ID_BY_DEFAULT}${CHOOSE_COOKIE}
{{- end}}${formatLogMaps(options)}${formatPageVariables(build)}
{{- if $}}{{range .Upstreams}}{{if .Sticky}}
{{- /* Only a failed connection moves a client: to the next instance on the ring, where it would be after a removal. */}}
upstream {{.Name}} {
  hash $roster_session consistent;{{range .Servers}}
  server {{.Endpoint}} weight={{.Weight}} max_fails=0;{{end}}${pool}
}
upstream {{.Name}}.retry {
  hash $roster_session consistent;{{range .Servers}}
  server {{.Endpoint}} weight={{.Weight}} max_fails=1 fail_timeout=2s;{{end}}${noPool}
}
{{- else if .Canary}}${formatSides(pool)}
{{- else}}
upstream {{.Name}} { {{- template "upstream" .}}${pool}
}
{{- end}}{{end}}{{else}}{{range routes}}{{range .Routes}}{{if and .Servers (not .Inherited)}}
upstream {{sha256sum .Upstream}} { {{- template "upstream" .}}${noPool}
}
{{- end}}{{end}}{{end}}{{end}}

{{/* Answers for unknown hosts, unless another file has a default server. */ -}}
server {
  ${formatListen(options, `${httpPort}`)}
{{- if certificates}}
  ${formatTlsListen(options)}
  ${formatHandshakeRejection(build)}
{{- end}}
  server_name _roster;
  ${[DEFAULTS[0], ...http2Defaults].join('; ')};
{{- /* The default server's settings apply to the headers that precede Host. */}}${formatUnderscores()}
  set $roster_site "";
  set $roster_route "";
  ${['own', 'cookie', 'session', 'new_cookie'].map((name) => `set $roster_${name} "";`).join(' ')}
{{- template "guards" $}}
  return 404;
}
{{range $groups}}
{{- $sites := list .}}{{$includes := list}}{{$overridden := list}}{{$settings := $buffered}}
{{- if $}}{{$sites = .Sites}}{{$includes = .Includes}}{{$overridden = .IncludedDirectives}}{{$settings = print $buffered .IncludedErrorPages}}{{end}}
{{- $first := index $sites 0}}
server {
  ${formatListen(options, `${httpPort}`)}
{{- with $first.Certificate}}
  ${formatTlsListen(options)}
  ssl_certificate {{nginxQuote .}};
  ssl_certificate_key {{nginxQuote .}};
{{- end}}
{{- /* Unlike a plain name, a pattern cannot overflow nginx's hash table or take over a hand-written site. */}}
  server_name ~^{{.Pattern}}$;
{{- if $first.Exact}}
  set $roster_site $host;
{{- else if $first.Host}}
  if ($host ~ "(?<roster_domain>[.].*)") { set $roster_site *$roster_domain; }
{{- end}}
{{- template "guards" $}}
  if ($http_cdn_loop ~ "${LOOP}") { return 508; }
{{- /* Lets the renderer confirm the routes. Add your own rules, such as redirects, after these. */}}
{{- /* Each "if" costs as much memory and loading time as a location, so the sites share them. */}}
{{- $last := sub (len $sites) 1}}
{{- range $at, $_ := $sites}}{{if eq (mod $at ${DIGESTS_PER_LIST}) 0}}
  set $roster_key "$roster_probe{{end}} @{{.Host}}={{.Digest}}
{{- if eq (mod $at ${DIGESTS_PER_LIST}) ${DIGESTS_PER_LIST - 1}}}{{template "probe"}}{{else if eq $at $last}}{{template "probe"}}{{end}}
{{- end}}
{{- /* Without a pool, the instance is asked to close first, because that side's port stays blocked for a minute. */}}
  set $roster_connection {{if and $ $.PoolSize}}""{{else}}close{{end}};
  if ($http_host ~ "(?<roster_suffix>:[0-9]+)$") { set $roster_port $roster_suffix; }${formatRedirect(options)}
  set $roster_prefix "";
  set $roster_path "";
  set $roster_upstream "";
${defaults.join('\n')}${formatUnderscores(' (not (in $overridden "underscores_in_headers"))')}
  ${formatHeaders(REQUEST_HEADERS, '\n  ')}
{{- if not (and $ .SetsRequestId)}}
  ${formatHeaders(ID_HEADERS)}
{{- end}}
{{- if and $ $.RemovesAliases}}
  ${formatHeaders(ALIAS_HEADERS, '\n  ')}
{{- end}}
{{- if $}}{{range $site := $sites}}{{with .Guards}}
  set $roster_key "$roster_site $request_uri";
  if ($roster_key ~* "^\\Q{{$site.Host}}\\E [^?]*${UNREADABLE_PATH}") { return 400; }
  set $roster_key $roster_site$uri;
{{- range .}}{{if .Path}}
  if ($roster_key ~* "^\\Q{{$site.Host}}\\E{{.LoosePattern}}") { set $roster_guard "{{.Path}} $request_uri"; }
  if ($roster_guard ~ "^(\\S+) (?!\\1(?:[/?]|$))") { return 400; }
{{- end}}{{end}}{{end}}{{end}}{{end}}

  set $roster_key $roster_site$uri;
{{- range $site := $sites}}{{range .Routes}}
{{- $name := .Upstream}}{{if not $}}{{$name = sha256sum $name}}{{end}}
  if ({{if .Pattern}}$roster_key ~ "^\\Q{{$site.Host}}{{.Path}}\\E(?:/|\\z)"{{else}}$roster_site = "{{$site.Host}}"{{end}}) {
{{- " "}}set $roster_route {{if $}}{{.Name}}{{else}}{{$site.Host}}{{.Path}}{{end}};
{{- if .Pattern}} set $roster_path {{.Path}};{{end}}
{{- /* The first route that matches wins. */}}
{{- if or .Pattern (not $)}} set $roster_key ""; set $roster_site -;{{end}}
{{- if .Strip}} set $roster_prefix {{.Path}};{{end}}
{{- if .Redirect}} set $roster_location @{{$name}}; }
  location @{{$name}} { return 308 $roster_scheme://{{.Redirect}}$roster_port$request_uri; }
{{- else if and $ .Maintenance}} set $roster_location @{{$name}}; }
  location @{{$name}} { ${formatPageResponse(build, RETURN_ID)} }
{{- else if not .Servers}} set $roster_location @503; }
{{- else if and $ .Options}} set $roster_upstream {{$name}}; set $roster_location @{{$name}}; set $roster_own {{$name}}:;
{{- if and .Options.HTTPS (or .Inherited (not $site.Exact))}} set $roster_connection close;{{end}}
{{- with .Options.Cookie}} set $roster_cookie {{.}}; set $roster_session $cookie_{{.}};{{end}} }
{{- .Options.Locations}}
{{- else}} set $roster_upstream {{$name}}; set $roster_location @{{$name}}; }
{{- $target := $name}}{{if and $ .Canary}}{{$target = "$roster_upstream"}}{{end}}
  location @{{$name}} { {{$settings}} proxy_pass http://{{$target}}{{if .Strip}}$roster_uri{{end}}; }
  location @{{$name}}:stream { proxy_pass http://{{$target}}{{if .Strip}}$roster_uri{{end}}; }
{{- end}}
{{- if $}}${CHOOSE_SIDE}{{end}}
{{- end}}{{end}}
{{- /* These schemes authenticate the connection, which another client must not inherit. */}}
  if ($http_authorization ~* "^(?:ntlm|negotiate) ") { set $roster_connection close; }
  if ($http_upgrade ~* ^websocket$) { set $roster_connection upgrade; set $roster_upgrade websocket; }${formatClientCertificateRule(options)}
{{range $includes}}
{{.}}
{{end}}
  location / {
{{- /* A missing error page must not hide a server error. */}}
    set $roster_key $roster_internal:$status;
    if ($roster_key ~ ^1:5) { return 502; }
    if ($roster_internal) { return 404; }
{{- /* The route matched the decoded path with its slashes merged. The raw path must match too. */}}
    set $roster_key "$roster_path $request_uri";
    if ($roster_key !~ "^(\\S*) \\1(?:/|(?=[?])|$)(?<roster_rest>.*)") { set $roster_location @400; set $roster_upstream ""; }
    set $roster_uri "";
    if ($roster_prefix) { set $roster_uri /$roster_rest; }
    set $roster_key "$roster_cookie $roster_session";
    if ($roster_key ~ "^\\S+ $") { set $roster_session $request_id; set $roster_new_cookie "$roster_cookie=$roster_session; Path=/; HttpOnly"; }
{{- /* Once it has connected, nginx repeats neither a POST or PATCH nor a body that exceeds its buffer, so these can stream. */}}
    set $roster_key "$roster_upstream $request_method $content_length$http_transfer_encoding $server_protocol";
    if ($roster_key ~ "^\\S+ (?:POST |PATCH |\\S+ 0*[1-9][0-9]{6})") { set $roster_location $roster_location:stream; set $roster_key ""; }
    if ($roster_key ~* "^\\S+ (?:\\S+ chunked|PUT  HTTP/[23])") { set $roster_location "@\${roster_own}once"; }
{{- /* Jumps to a named location, which keeps the method and the raw path. */}}
    recursive_error_pages on;
    error_page 598 = $roster_location;
    return 598;
  }
  location @once { proxy_next_upstream off; proxy_pass http://$roster_upstream$roster_uri; }
  location @retry {
    ${formatRetryCondition('@')}
    {{$settings}}
    proxy_pass http://$roster_upstream$roster_uri;
  }
${[400, 404, 502, 503, 504].map((status) => `  location @${status} { return ${status}; }`).join('\n')}
}
{{end}}
{{- if .RunDir}}}${formatStreamBlock(options)}
{{end}}`;
}

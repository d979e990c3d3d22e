/** The built-in template for HAProxy, which is its whole configuration. */
import { DOT_SEGMENT, UNREADABLE_PATH } from '../../../model/routes/path-patterns.ts';
import { CANARY_SELECTION, ROUTE_DEFAULTS } from '../../reload/haproxy/dynamic-backends.ts';
import { TABLE_NAME } from '../../reload/haproxy/live-tables.ts';
import { PROBE_HEADER } from '../../routes/route-probe.ts';
import { isAtLeast } from '../common/build.ts';
import { ACME_PATTERN, TOKEN_PATTERN, VALIDATION_PATHS } from '../common/challenge.ts';
import {
  ACME_PATH,
  ATTEMPTS_MAX,
  formatHttpsPort,
  HEADER,
  LOOP,
  type ProxyBuild,
  REMOVED_HEADERS,
  type TemplateOptions,
  toSeconds,
  VALID_HOST,
} from '../common/setup.ts';
import { ENDPOINT, joinPatterns } from '../common/validated-text.ts';
import { formatAccessLog, LINE_CHARS_MAX } from './access-log.ts';
import { CANARY_RULES } from './canary.ts';
import { DESCRIPTORS_MAX } from './connection-limit.ts';
import { type FreshConnections, formatFreshConnections } from './fresh-connections.ts';
import { formatBind, formatProxyProtocol, listRangeLines } from './listeners.ts';
import { MAINTENANCE_RULES } from './maintenance.ts';
import { CANARY_SUFFIX, formatServerName } from './server-name.ts';
import { formatTcpSections } from './tcp-routes.ts';

export const DEBIAN_SOCKET = '/run/haproxy/admin.sock';

/** The client's address is looked for among this many entries at the end of X-Forwarded-For. */
const HOPS_MAX = 5;

/**
 * If an instance drops a request that came over HTTP/2, earlier versions tell the client that it was never processed. The client
 * then repeats it, and nothing is logged or counted.
 */
const hasSafeHttp2 = (build: ProxyBuild): boolean => isAtLeast(build, '3.0');

/** gRPC needs HTTP/2 in any version. The certificate list offers it to those hosts alone. */
function formatProtocols({ build }: TemplateOptions): string {
  return `alpn ${hasSafeHttp2(build) ? 'h2,' : '{{if $.HasUnlistedGrpc}}h2,{{end}}'}http/1.1`;
}

/** The directives of a copy may set headers whose aliases nothing removes. */
function formatAliasRemoval({ isCopy }: TemplateOptions): string {
  const blanket = '\n  http-request del-header _ -m sub\n  http-request del-header . -m sub';
  return `
{{- with .HeaderAliases}}{{with .Pattern}}
  http-request del-header '^{{.}}$' -m reg
{{- end}}{{end}}${isCopy ? blanket : `{{if or (not $) .HeaderAliases.IsBlanket}}${blanket}{{end}}`}`;
}

/** Sets the client's address and scheme. Before version 2.5, the address outlives the request, so it is reset first. */
function formatForwarding({ trustedProxies }: TemplateOptions, { requestRules }: FreshConnections): string {
  const scheme = `${requestRules}
  acl over_tls ssl_fc
  http-request set-var(txn.scheme) str(http)
  http-request set-var(txn.scheme) str(https) if over_tls`;
  if (trustedProxies.length === 0) return scheme;
  const hops = [
    'var(sess.peer) -m ip',
    ...Array.from({ length: HOPS_MAX }, (_, at) => `req.hdr_ip(x-forwarded-for,-${at + 1})`),
  ];
  const lines = ['http-request set-src var(sess.peer)'];
  let trustedHops = '';
  for (const [hop, source] of hops.slice(0, -1).entries()) {
    lines.push(...listRangeLines(`trusted${hop} ${source}`, trustedProxies));
    trustedHops += ` trusted${hop}`;
    lines.push(`http-request set-src ${hops[hop + 1]} if${trustedHops}`);
  }
  const proto = 'req.hdr(x-forwarded-proto,-1),lower';
  lines.push(`http-request set-var(txn.scheme) ${proto} if trusted0 { ${proto} -m str http https }`);
  return `\n  tcp-request session set-var(sess.peer) src${[scheme, ...lines].join('\n  ')}`;
}

function formatRedirect({ redirectsToHttps, httpPort, httpsPort }: TemplateOptions): string {
  if (!redirectsToHttps) return '';
  const redirect = (port: string): string =>
    `http-request redirect code 308 prefix https://%[var(txn.host)]${port} if certified { var(txn.scheme) -m str http } !{ path_beg ${ACME_PATH} }`;
  return `
  acl certified always_false
{{- with .RouteMap}}
  acl certified 'str(+),concat(,txn.site),map_str("{{.}}")' -m found
{{- else}}{{range $sites}}{{if .Certificate}}
  acl certified var(txn.host) {{if .Exact}}-m str {{.Host}}{{else}}-m reg ^{{.Pattern}}\${{end}}
{{- end}}{{end}}{{end}}
  ${redirect(formatHttpsPort(httpsPort))} { req.fhdr(host) -m end :${httpPort} }
  ${redirect('')}`;
}

const CHALLENGE = `
{{- with .Challenge}}{{range .Patterns}}
  acl acme_host var(txn.host) -m reg '^{{.}}$'
{{- end}}{{with .Thumbprint}}
  http-request return status 200 content-type text/plain lf-string '%[path,field(4,/)].{{.}}' if { path -m reg '^${ACME_PATTERN}${TOKEN_PATTERN}$' } acme_host
{{- end}}
  http-request return status 404 if { var(txn.path) -m beg ${VALIDATION_PATHS.join(' ')} } acme_host
{{- end}}`;

/** The dot is the route map. */
const BACKEND = 'str(/),concat(,txn.site),concat(,txn.path),map_beg("{{.}}",not_found)';

/** See common/guards.ts, and lookup-files.ts for the entries in the map. */
const GUARDS = String.raw`
{{- if .HasGuards}}{{with .RouteMap}}
  acl guarded 'str(=),concat(,txn.site,/),map_str("{{.}}")' -m found
  http-request deny deny_status 400 if guarded { path -m reg -i '${UNREADABLE_PATH}' }
  http-request set-var(txn.loose) 'var(txn.path),lower,regsub(\x5c,/,g),regsub(";[^/]*","",g),regsub(/+,/,g)' if guarded
  http-request set-var(txn.raw) path,concat(/) if guarded
  http-request set-var(txn.guard) 'str(~),concat(,txn.site),concat(,txn.loose),map_beg("{{.}}")' if guarded
  http-request deny deny_status 400 if guarded !{ 'str(=),concat(,txn.site),concat(,txn.raw),map_beg("{{.}}"),strcmp(txn.guard)' -m int eq 0 }
{{- else}}{{range $site := $sites}}
  http-request set-var(txn.site) str({{.Key}}) if !{ var(txn.site) -m found } {{template "host" .}}
{{- with .Guards}}
  http-request deny deny_status 400 if { var(txn.site) -m str {{$site.Key}} } { path -m reg -i '${UNREADABLE_PATH}' }
{{- range .}}{{if .Path}}
  http-request deny deny_status 400 if { var(txn.site) -m str {{$site.Key}} } { var(txn.path) -m reg -i '^{{.LoosePattern}}' } !{ path,concat(/) -m beg {{.Path}}/ }
{{- end}}{{end}}{{end}}{{end}}{{end}}{{end}}`;

const PLAIN_SERVER = String.raw`\n  server [\w.:-]+ ${ENDPOINT} weight \d+(?: check)?(?: backup)?(?=\n)`;

/** A backend with nothing but servers, a server without a route's options, and the name of a map. */
export const VALIDATED_TEXT = joinPatterns(
  String.raw`\nbackend [\w.:-]+\n  ${RegExp.escape(CANARY_SELECTION)}(?:${PLAIN_SERVER})*\n(?! )`,
  PLAIN_SERVER,
  TABLE_NAME,
);

export function formatHaproxyTemplate(options: TemplateOptions): string {
  const { httpPort, httpsPort, oldWorkerTimeoutMs, build, socket = DEBIAN_SOCKET } = options;
  const since = (version: string, line: string): string => (isAtLeast(build, version) ? `\n  ${line}` : '');
  const fresh = formatFreshConnections(options);
  const accessLog = formatAccessLog(options);
  const formatServer = (isCanary: boolean): string => {
    const name = formatServerName(options, `{{.Name}}${isCanary ? CANARY_SUFFIX : ''}`, '{{.InstanceId}}');
    return `server ${name} {{.Endpoint}} weight {{.Weight}} check${isCanary ? ' backup' : ''}`;
  };
  const formatServers = (list: string, isCanary = false): string => `
{{- if $options}}{{range ${list}}}
  ${formatServer(isCanary)}
{{- if $options.Sticky}} cookie {{slice (sha256sum .Name) 0 16}}{{end}}
{{- /* With a port, the check only connects. A handshake without a server name could fail. */}}
{{- if $options.HTTPS}} port {{.Port}} ssl sni var(txn.host) verify {{with $options.CaFile}}required ca-file {{haproxyQuote .}}{{else}}none{{end}}{{end}}
{{- if $options.GRPC}} {{if $options.HTTPS}}alpn{{else}}proto{{end}} h2{{end}}
{{- end}}{{else}}{{range ${list}}}
  ${formatServer(isCanary)}
{{- end}}{{end}}`;
  // Only Debian provides /dev/log inside the chroot.
  const log = socket === DEBIAN_SOCKET ? `/dev/log len ${LINE_CHARS_MAX}` : `stdout len ${LINE_CHARS_MAX} format short`;
  // Loading the HTTP client's CAs adds 0.1 s to each check and reload. Only a user's global directives can use it.
  const skipClientCas = options.isCopy ? '' : since('2.6', 'httpclient.ssl.verify none');
  return `${HEADER}
{{- $sites := or .Sites routes}}
{{- define "host"}}{ var(txn.host) {{if .Exact}}-m str {{.Host}}{{else}}-m reg ^{{.Pattern}}\${{end}} }{{end}}
global
{{- with .RunDir}}
  log stdout len ${LINE_CHARS_MAX} format raw local0
  noreuseport{{$.WorkerIdentity}}
{{- /* HAProxy sizes its tables by the descriptor limit, which container engines can set to a billion. */}}${since('2.6', `fd-hard-limit ${DESCRIPTORS_MAX}`)}
  stats socket "{{.}}/admin.sock" mode 600 level admin
{{- else}}
  log ${log} local0
  chroot /var/lib/haproxy
  user haproxy
  group haproxy
  daemon
  stats socket "${socket}" mode 600 level admin
{{- end}}
  hard-stop-after ${toSeconds(oldWorkerTimeoutMs)}
{{- /* An old worker has the old instances and rules, so its idle clients get only a moment to send one last request. */}}${since('2.6', 'close-spread-time 1s')}
  ssl-default-bind-options ssl-min-ver TLSv1.2
{{- if .CertificateList}}
  crt-base {{haproxyQuote certificates.Directory}}
{{- end}}
{{- with .GlobalInclude}}
{{.}}
{{- else}}${skipClientCas}
{{- end}}

defaults${isAtLeast(build, '3.4') ? ` ${ROUTE_DEFAULTS}` : ''}
  mode http
  log global
  option httplog
  option dontlognull${since('2.6', 'option idle-close-on-response')}
{{- /* If an instance drops a request on a reused connection, HAProxy has the client repeat it, and counts no failure. */}}
  option http-server-close
  http-reuse never
  retry-on conn-failure
  retries ${ATTEMPTS_MAX - 1}
  option redispatch 1
  option allbackups
  balance roundrobin
  timeout connect 1s
  timeout http-request 10s
{{- /* Cloud load balancers in front reuse idle connections for 60 s. */}}
  timeout http-keep-alive 75s
  timeout client 60s
  timeout server 60s
  timeout tunnel 1h
  default-server observe layer4 error-limit 10 on-error mark-down fastinter 500ms downinter 500ms

frontend routes
  ${formatBind(options, httpPort)}
{{- with certificates}}
  ${formatBind(options, httpsPort)} ssl strict-sni ${formatProtocols(options)} {{with $.CertificateList}}crt-list {{haproxyQuote .}}{{else}}crt {{haproxyQuote .Directory}}{{end}}
  description certificates {{.Digest}}
{{- end}}
  ${accessLog.format}
{{- /* This timeout also ends a silent streaming call, and cannot be set per route. */}}
{{- with .LongestGrpcTimeout}}
  timeout client {{.}}
{{- end}}${fresh.connectionRule}${formatProxyProtocol(options)}${formatForwarding(options, fresh)}
  acl probe var(txn.probe) -m found
  http-request set-var(txn.probe) int(1) if METH_OPTIONS { src 127.0.0.1 } { req.fhdr(${PROBE_HEADER}) -m found }
  http-request set-log-level silent if probe
  http-request set-var(txn.host) req.fhdr(host),field(1,:),rtrim(.),lower
  http-request capture var(txn.host) len 253${accessLog.frontendRules}
{{- with .RouteMap}}
  acl known var(txn.site),map_str('"{{.}}"') -m found
  http-request set-var(txn.site) var(txn.host)
  http-request set-var(txn.site) var(txn.host),regsub(^[^.]+,*) unless known
{{- range $sites}}{{if not .Host}}
  http-request set-var(txn.site) str({{.Key}}) if !known {{template "host" .}}
{{- end}}{{end}}
{{- end}}
{{- /* Lets the renderer confirm the routes. Add your own rules, such as redirects, after this one. */}}
  http-request allow if probe
  http-request deny deny_status 400 if { req.fhdr(host) -m found } !{ req.fhdr(host) -m reg -i '${VALID_HOST}' }
  http-request set-var(txn.path) path,url_dec,regsub(/+,/,g),concat(/)
  http-request deny deny_status 400 unless { var(txn.path) -m beg / }
  http-request deny deny_status 400 if { path -m reg -i ${DOT_SEGMENT}(/|%2f|$) }
  http-request return status 508 if { req.fhdr(cdn-loop) -m reg ${LOOP} }${CHALLENGE}${formatRedirect(options)}${GUARDS}${formatAliasRemoval(options)}
{{- /* The connection would become a tunnel past the routes. */}}
  http-request del-header Upgrade if { req.hdr(upgrade) -m beg -i h2 }
  http-request set-header CDN-Loop "roster, %[req.fhdr(cdn-loop)]"
  http-request set-header X-Real-IP %[src,regsub(^::ffff:,)]
  http-request set-header X-Forwarded-For %[req.hdr(x-real-ip)]
  http-request set-header X-Forwarded-Proto %[var(txn.scheme)]
  http-request set-header X-Forwarded-Host %[req.fhdr(host)]
${['X-Forwarded-Prefix', ...REMOVED_HEADERS].map((name) => `  http-request del-header ${name}`).join('\n')}${since('2.6', 'http-after-response set-header Connection close if { stopping } !{ status 101 }')}
{{- with .RouteMap}}
  http-request set-var(txn.backend) '${BACKEND}'
{{- with $.LiveMap}}${MAINTENANCE_RULES}${CANARY_RULES}{{end}}{{end}}${fresh.selection}
  use_backend probe if probe
{{- with .RouteMap}}
  use_backend '%[${BACKEND}]'
{{- else}}{{range $site := $sites}}{{range .Routes}}
  use_backend {{.Upstream}} if {{template "host" $site}}{{if .Pattern}} { var(txn.path) -m beg {{.Path}}/ }{{end}}
{{- end}}
  use_backend not_found if {{template "host" .}}
{{- end}}{{end}}
  default_backend not_found${fresh.backend}

backend probe
{{- with .RouteMap}}
  http-request return status 200 content-type text/plain lf-string '%[var(txn.site),map_str("{{.}}")]'
{{- else}}{{range $sites}}
  http-request return status 200 content-type text/plain string {{.RoutesDigest}} if {{template "host" .}}
{{- end}}{{end}}

backend not_found
  http-request return status 404 content-type text/plain string "Not Found"
{{range $site := $sites}}{{range .Routes}}{{if not .Inherited}}
backend {{.Upstream}}${accessLog.routeRule}
{{- if .Pattern}}
{{- /* The frontend matched the decoded path with its slashes merged. The raw path must match too. */}}
  http-request deny deny_status 400 unless { path,concat(/) -m beg {{.Path}}/ }
{{- end}}
{{- $options := and $ .Options}}
{{- $hasIncludes := and $ (or $site.Includes (and $options $options.Includes))}}
{{- if $hasIncludes}}${accessLog.beforeIncludes}{{range $site.Includes}}
${fresh.include}
{{- end}}{{end}}
{{- with $options}}{{range .Includes}}
${fresh.include}
{{- end}}
{{- with .Timeout}}
  timeout server {{.}}
  timeout tunnel {{.}}
{{- end}}
{{- with .Cookie}}
  cookie {{.}} insert indirect nocache httponly
{{- end}}{{end}}
{{- if $hasIncludes}}${accessLog.afterIncludes}{{end}}
{{- with .Redirect}}
  http-request redirect code 308 prefix %[var(txn.scheme)]://{{.}}:%[req.fhdr(host),field(2,:)] if { req.fhdr(host) -m reg ':[0-9]+$' }
  http-request redirect code 308 prefix %[var(txn.scheme)]://{{.}}
{{- end}}
{{- if .Strip}}
  http-request replace-path ^{{.Pattern}}/?(.*) /\\1
  http-request set-header X-Forwarded-Prefix {{.Path}}
{{- end}}
{{- if $}}
  ${CANARY_SELECTION}{{end}}
{{- with and $ .Canary}}${formatServers('.Baseline')}${formatServers('.Servers', true)}
{{- else}}${formatServers('.Servers')}{{end}}
{{end}}{{end}}{{end}}${formatTcpSections(options)}
`;
}

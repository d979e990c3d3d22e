/** The built-in template for Caddy, which is its whole Caddyfile. */
import { DOT_SEGMENT, UNREADABLE_PATH } from '../../../model/routes/path-patterns.ts';
import { PROBE_HEADER } from '../../routes/route-probe.ts';
import { isAtLeast } from '../common/build.ts';
import { ACME_PATTERN, TOKEN_PATTERN, VALIDATION_PATHS } from '../common/challenge.ts';
import {
  ACME_PATH,
  formatHttpsPort,
  HEADER,
  LOOP,
  type ProxyBuild,
  REMOVED_HEADERS,
  type TemplateOptions,
  toSeconds,
  VALID_HOST,
} from '../common/setup.ts';
import { CHOOSE_ID, formatInstanceMap, formatLogDirective, formatLogFields, RETURN_ID } from './access-log.ts';
import { formatCountsLogger, formatUserIdFields, markSnippetStage } from './counting.ts';
import { LOCAL_HOST } from './https-hosts.ts';
import { SHOW_MAINTENANCE_PAGE } from './maintenance.ts';

/**
 * Before 2.11.2, a failed connection attempt closes the request's body, unless this has read it into memory. That has to
 * precede the snippets, because `forward_auth` copies the request.
 */
const READ_SMALL_BODY = '{{if .Servers}}\n\t\t\t\tvars @small_body body {http.request.body}{{end}}';

/** Without a dot, this approximates https-hosts.ts, provided that the site has a route of its own. */
const IS_ELIGIBLE = `or .Exact (regexMatch "${LOCAL_HOST}" .Host)`;

/** Caddy ignores a reload that changes no setting, so one of them is the digest of the files. */
const CERTIFICATES = `
{{- with .CertificateFolder}}
	tls {
		load "{{.}}"
	}
	vars certificates {{certificates.Digest}}
{{- end}}`;

const SNIPPETS = `
{{- range .Includes}}
				route {
{{.}}
				}
{{- end}}`;

const CHALLENGE = `
{{- with $challenge := .Challenge}}{{range $at, $_ := .Patterns}}
		@acme_host{{$at}} {
			path ${VALIDATION_PATHS.map((path) => `${path}*`).join(' ')}
			header_regexp Host "(?i)^{{.}}[.]?(:[0-9]*)?$"
		}
		route @acme_host{{$at}} {
{{- with $challenge.Thumbprint}}
			@token path_regexp token ^${ACME_PATTERN}(${TOKEN_PATTERN})$
			respond @token "{re.token.1}.{{.}}" 200
{{- end}}
			respond "Not Found" 404
		}
{{- end}}{{end}}`;

/** Whether global.conf has a line that starts with `pattern`. */
const globalHas = (pattern: string): string => `(regexMatch "(?m)^[ \\t]*${pattern}" (or $.GlobalInclude ""))`;

/**
 * Before 2.9, HTTP/3 connections keep the routes that they started with. Since then, the matchers answer early data with 425,
 * and only 2.11 can refuse it.
 */
function formatProtocols(build: ProxyBuild): string {
  if (isAtLeast(build, '2.11')) return '"\\n\\t\\t0rtt off"';
  return `(or (and (not ${globalHas('protocols\\\\s')}) "\\n\\t\\tprotocols h1 h2") "")`;
}

const toRange = (text: string): string => (text.includes('/') ? text : `${text}/${text.includes(':') ? 128 : 32}`);

/** Caddy applies only one `servers` block to each port, so these settings start the user's blocks too, which may override them. */
function formatGlobalOptions({ build, trustedProxies, proxyProtocolPeers, maxTimeoutMs }: TemplateOptions): string {
  // Since 2.11.5, the defaults would reject large cookies, and end a quiet streaming call after a minute.
  const isStrict = isAtLeast(build, '2.11.5');
  const lines = [
    ...(isAtLeast(build, '2.7') ? ['enable_full_duplex'] : []),
    ...(trustedProxies.length > 0
      ? [`trusted_proxies static ${trustedProxies.join(' ')}`, 'trusted_proxies_strict']
      : []),
    ...(proxyProtocolPeers.length > 0
      ? [
          'listener_wrappers {',
          '\tproxy_protocol {',
          `\t\tallow ${proxyProtocolPeers.map(toRange).join(' ')}`,
          '\t}',
          '\ttls',
          '}',
        ]
      : []),
    'max_header_size 1MiB',
    'timeouts {',
    '\tread_header 60s',
    ...(isStrict ? [`\tread_body_idle ${toSeconds(maxTimeoutMs)}`] : []),
    '}',
  ];
  return `
{{- $servers := print ${formatProtocols(build)} ${JSON.stringify(lines.map((line) => `\n\t\t${line}`).join(''))}}}
{{- if not ${globalHas('servers[ \\t]*[{]')}}}
	servers { {{- $servers}}
	}
{{- end}}
{{- with .GlobalInclude}}
{{regexReplaceAll "(?m)^[ \\t]*servers\\\\b[^#\\n]*[{]" . (print "$0" $servers "\\n")}}
{{- end}}`;
}

/** The directives of a copy may set headers whose aliases nothing removes. */
function formatAliasRemoval({ isCopy }: TemplateOptions): string {
  const blanket = '\n\t\trequest_header -*_*\n\t\trequest_header -*.*';
  return `
{{- with .HeaderAliases}}{{range .Names}}
		request_header -{{.}}
{{- end}}{{end}}${isCopy ? blanket : `{{if or (not $) .HeaderAliases.IsBlanket}}${blanket}{{end}}`}`;
}

const OCTET = '(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])';
const PLAIN_ADDRESS = `(${OCTET}[.]${OCTET}[.]${OCTET}[.]${OCTET}|[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*)`;

/**
 * Caddy passes on a trusted proxy's headers, also to an authentication service, so they are replaced first. It also skips an
 * entry that it cannot parse, and would then believe the client's own entry before it.
 */
function formatForwarding({ trustedProxies }: TemplateOptions): string {
  if (trustedProxies.length === 0) return '';
  const matches = (pattern: string): string => `{header.X-Forwarded-For}.matches(${pattern})`;
  const rest = `( *, *${PLAIN_ADDRESS})* *$`;
  const schemes = ['http', 'https'].map(
    (scheme) => `
		@forwarded_${scheme} {
			remote_ip ${trustedProxies.join(' ')}
			header_regexp X-Forwarded-Proto (?i)(^|,)[[:space:]]*${scheme}$
		}
		vars @forwarded_${scheme} scheme ${scheme}`,
  );
  return `
		@malformed expression \`{http.vars.client_ip} != {remote_host} && !${matches(`'(?i)(^|[, ])' + {http.vars.client_ip} + '(:[0-9]+)?${rest}'`)} && !${matches(`'^ *${PLAIN_ADDRESS}${rest}'`)}\`
		vars @malformed client_ip {remote_host}
		vars scheme {scheme}${schemes.join('')}
		request_header X-Forwarded-Proto {http.vars.scheme}
		request_header X-Forwarded-For {client_ip}
		request_header -X-Forwarded-Host`;
}

function formatRedirect({ redirectsToHttps, trustedProxies, httpPort, httpsPort }: TemplateOptions): string {
  if (!redirectsToHttps) return '';
  const redirect = `
					@certified{{$site}} host {{$host}} {{$host}}.
					redir @certified{{$site}} {http.vars.origin}{uri} 308`;
  return `
			@plain {
				${trustedProxies.length === 0 ? 'protocol http' : 'vars_regexp {http.vars.scheme} ^http$'}
				not path ${ACME_PATH}*
			}
			route @plain {
				route @visitor {
					@own_port header_regexp Host :${httpPort}$
					vars origin https://{host}
					vars @own_port origin https://{host}${formatHttpsPort(httpsPort)}
{{- if $}}{{range $site, $host := .SecureHosts}}${redirect}
{{- end}}{{else}}{{range $site, $_ := $sites}}{{if ${IS_ELIGIBLE}}}{{$host := .Host}}{{range .Routes}}{{if not .Inherited}}${redirect}
{{- break}}{{end}}{{end}}{{end}}{{end}}{{end}}
				}
			}`;
}

export function formatCaddyTemplate(options: TemplateOptions): string {
  const { httpPort, httpsPort, hasAccessLog, oldWorkerTimeoutMs, build } = options;
  const since = (version: string, text: string): string => (isAtLeast(build, version) ? text : '');
  const ifLogging = (text: string): string => (hasAccessLog ? text : `{{if $counts}}${text}{{end}}`);
  const isTrusting = options.trustedProxies.length > 0;
  const scheme = isTrusting ? '{http.vars.scheme}' : '{scheme}';
  const trustPool = isAtLeast(build, '2.8') ? 'tls_trust_pool file' : 'tls_trusted_ca_certs';
  const skipProbes = `${isAtLeast(build, '2.8') ? 'log_skip' : 'skip_log'} @probe`;
  const logFields = since('2.8', formatLogFields(options));
  return `${HEADER}
{{- $counts := .CountsFile}}{{$hasHttps := .SecureHosts}}
{
{{- with .RunDir}}
	admin "unix/{{.}}/admin.sock"
{{- end}}
{{- with .DataDir}}
	storage file_system "{{.}}"
{{- end}}
	http_port ${httpPort}
	https_port ${httpsPort}
	auto_https disable_redirects
	skip_install_trust${formatCountsLogger(options)}${formatGlobalOptions(options)}
}

{{/* Caddy obtains a certificate for each host in this list, unless one is loaded. */ -}}
http://
{{- if $}}{{range .SecureHosts}},
https://{{.}}{{end}}{{else}}
{{- range routes}}{{$host := .Host}}{{if ${IS_ELIGIBLE}}}
{{- range .Routes}}{{if not .Inherited}},
https://{{$host}}{{$hasHttps = true}}{{break}}{{end}}{{end}}{{end}}{{end}}{{end}} { {{- ""}}${ifLogging(formatLogDirective(options))}${CERTIFICATES}
	@dot_segment vars_regexp {http.request.uri} (?i)^[^?]*${DOT_SEGMENT}(/|%2f|[?]|$)
	@bad_host not header_regexp Host (?i)${VALID_HOST}
	@loop header_regexp Cdn-Loop ${LOOP}
	@h2c header_regexp Upgrade (?i)(^|,)[[:space:]]*h2
	@small_body header_regexp Content-Length ^[1-9][0-9]{0,5}$
	@probe {
		method OPTIONS
		remote_ip 127.0.0.1
		header ${PROBE_HEADER} *
	}
	@visitor not {
		method OPTIONS
		remote_ip 127.0.0.1
		header ${PROBE_HEADER} *
	}
	route { {{- ""}}${ifLogging(`\n\t\t${skipProbes}${logFields}`)}${formatUserIdFields(options)}${CHOOSE_ID}
		respond @dot_segment "Bad Request" 400
		respond @bad_host "Bad Request" 400
		respond @loop "Loop Detected" 508${CHALLENGE}
{{- /* The connection would become a tunnel past the routes. */}}
		request_header @h2c -Upgrade${formatAliasRemoval(options)}
${['X-Forwarded-Prefix', ...REMOVED_HEADERS].map((name) => `\t\trequest_header -${name}`).join('\n')}${formatForwarding(options)}
{{- range $group, $_ := or .Groups routes}}
{{- $sites := list .}}{{if $}}{{$sites = .Sites}}{{end}}

		@group{{$group}} header_regexp Host (?i)^{{.Pattern}}[.]?(:[0-9]*)?$
		route @group{{$group}} {${formatRedirect(options)}
{{- if $}}{{range .Includes}}
			route @visitor {
{{.}}
			}
{{- end}}{{end}}
{{- range $site, $_ := $sites}}{{$host := .Host}}
			@site{{$site}} {{if .Exact}}host {{.Host}} {{.Host}}.{{else}}header_regexp Host (?i)^{{.Pattern}}[.]?(:[0-9]*)?\${{end}}
			route @site{{$site}} {
{{- /* Lets the renderer confirm the routes. Add your own rules, such as redirects, after this one. */}}
				respond @probe "{{.Digest}}" 200
{{- if $}}{{with .Guards}}
				@unreadable vars_regexp {http.request.uri} (?i)^[^?]*${UNREADABLE_PATH}
				respond @unreadable "Bad Request" 400
{{- range $guard, $_ := .}}{{if .Path}}
				@guard{{$guard}} {
					path_regexp (?i)^{{.LoosePattern}}
					not vars_regexp {http.request.uri} ^{{.Pattern}}(/|[?]|$)
				}
				respond @guard{{$guard}} "Bad Request" 400
{{- end}}{{end}}{{end}}{{end}}
{{- range $route, $_ := .Routes}}{{$options := and $ .Options}}
{{- if .Pattern}}
				@path{{$route}} path_regexp ^{{.Pattern}}(/|$)
				route @path{{$route}} {
{{- /* The route matched the decoded path with its slashes merged. The raw path must match too. */}}
				@ambiguous not vars_regexp {http.request.uri} ^{{.Pattern}}(/|[?]|$)
				respond @ambiguous "Bad Request" 400
{{- end}}${ifLogging('\n\t\t\t\tvars route {{if $}}{{.Name}}{{else}}{{$host}}{{.Path}}{{end}}')}${isAtLeast(build, '2.11.2') ? '' : READ_SMALL_BODY}
{{- with $options}}${markSnippetStage(options, SNIPPETS)}{{end}}
{{- if .Strip}}
				uri path_regexp ^{{.Pattern}}/? /
{{- end}}
{{- if .Servers}}${formatInstanceMap(options)}
				reverse_proxy {{.WeightedEndpoints}} {
					header_up CDN-Loop "roster, {header.CDN-Loop}"
					header_up X-Real-IP ${isTrusting ? '{client_ip}\n\t\t\t\t\theader_up X-Forwarded-For {client_ip}\n\t\t\t\t\theader_up X-Forwarded-Proto {http.vars.scheme}' : '{remote_host}'}
{{- with $options}}{{if .HTTPS}}
					header_up Host {hostport}
{{- end}}
{{- with .Cookie}}
					lb_policy cookie {{.}}
{{- /* Without the cookie, the attempt after a failed connection chooses another instance. */}}
					header_up Cookie "^{{.}}=[^;]*(; *|$)|; *{{.}}=[^;]*" ""
{{- end}}{{end}}
{{- if .Strip}}
					header_up X-Forwarded-Prefix {{.Path}}
{{- end}}
{{- /*
Failed connection attempts are always retried. No request has this protocol, so nothing else is. There are no passive
health checks, because errors on one URL would count against every instance.
*/}}
					lb_retry_match {
						protocol none
					}
{{- /* A time limit would add a pause between attempts, and a reload fails every request that reaches that pause. */}}
					lb_retries 31${since('2.7', `\n\t\t\t\t\tstream_close_delay ${toSeconds(oldWorkerTimeoutMs)}`)}
					transport http {
						dial_timeout 500ms
						response_header_timeout {{or (and $options $options.Timeout) "60s"}}
{{- with $options}}{{if .HTTPS}}
						tls_server_name {host}
						{{with .CaFile}}${trustPool} "{{.}}"{{else}}tls_insecure_skip_verify{{end}}
{{- end}}
						versions {{if not .GRPC}}1.1{{else if .HTTPS}}2{{else}}h2c 2{{end}}
{{- end}}
{{- /* If an instance drops a GET on a reused connection, Go's HTTP client repeats it, and no setting prevents that. */}}
						keepalive off
					}
				}
{{- else if .Redirect}}
				@port{{$route}} header_regexp port Host (:[0-9]+)$
				redir @port{{$route}} ${scheme}://{{.Redirect}}{re.port.1}{uri} 308
				redir ${scheme}://{{.Redirect}}{uri} 308
{{- else if and $ .Maintenance}}${SHOW_MAINTENANCE_PAGE}
{{- else}}
				respond "Service Unavailable" 503
{{- end}}
{{- if .Pattern}}
				}
{{- end}}
{{- end}}
			}
{{- end}}
			respond "Not Found" 404
		}
{{- end}}
		respond "Not Found" 404
	}
	handle_errors { {{- ""}}${since('2.8', ifLogging('\n\t\tlog_append error {http.error.message}'))}
		${RETURN_ID}
		respond "{http.error.status_text}"
	}
}
{{- /* Caddy would answer any other host with an empty 200. */}}
{{- if $hasHttps}}

https:// { {{- ""}}${hasAccessLog ? formatLogDirective(options) : ''}
	route { {{- ""}}${hasAccessLog ? logFields : ''}${CHOOSE_ID}
		respond "Not Found" 404
	}
}
{{- end}}
`;
}

/** The built-in template for Caddy, which is its whole Caddyfile. */
import { PROBE_HEADER } from '../../routes/route-probe.ts';
import { isAtLeast } from '../common/build.ts';
import {
  DOT_SEGMENT,
  HEADER,
  LOOP,
  REMOVED_HEADERS,
  type TemplateOptions,
  toSeconds,
  VALID_HOST,
} from '../common/setup.ts';

/** Before 2.11.2, a failed connection attempt closes the request's body, unless this has read it into memory. */
const READ_SMALL_BODY = '\t\t\t\tvars @small_body body {http.request.body}\n';

export function formatCaddyTemplate(options: TemplateOptions): string {
  const { httpPort, httpsPort, hasAccessLog, oldWorkerTimeoutMs, build } = options;
  const since = (version: string, text: string): string => (isAtLeast(build, version) ? text : '');
  const logsFields = hasAccessLog && isAtLeast(build, '2.8');
  const skipProbes = `${logsFields ? 'log_skip' : 'skip_log'} @probe`;
  return `${HEADER}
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
	skip_install_trust${since('2.7', `{{if not (contains (or .GlobalInclude "") "servers")}}\n\tservers {\n\t\tenable_full_duplex\n\t}{{end}}`)}
{{- with .GlobalInclude}}
{{.}}
{{- end}}
}

{{/*
Caddy obtains a certificate for each host in this list. A public wildcard would need a DNS challenge, and Caddy 2.10 and
later would rely on it for the hosts under it.
*/ -}}
http://
{{- range routes}}{{$host := .Host}}{{if or .Exact (regexMatch "[.](localhost|local|home[.]arpa)$" $host)}}
{{- range .Routes}}{{if not .Inherited}},
https://{{$host}}{{break}}{{end}}{{end}}{{end}}{{end}} {${hasAccessLog ? '\n\tlog' : ''}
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
	route {${hasAccessLog ? `\n\t\t${skipProbes}` : ''}${logsFields ? '\n\t\tlog_append route {http.vars.route}\n\t\tlog_append instance {http.reverse_proxy.upstream.hostport}' : ''}
		respond @dot_segment "Bad Request" 400
		respond @bad_host "Bad Request" 400
		respond @loop "Loop Detected" 508
{{- /* The connection would become a tunnel past the routes. */}}
		request_header @h2c -Upgrade
		request_header -*_*
${['X-Forwarded-Prefix', ...REMOVED_HEADERS].map((name) => `\t\trequest_header -${name}`).join('\n')}
{{- range $group, $_ := or .Groups routes}}
{{- $sites := list .}}{{if $}}{{$sites = .Sites}}{{end}}

		@group{{$group}} header_regexp Host (?i)^{{.Pattern}}[.]?(:[0-9]*)?$
		route @group{{$group}} {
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
{{- range $route, $_ := .Routes}}
{{- if .Pattern}}
				@path{{$route}} path_regexp ^{{.Pattern}}(/|$)
				route @path{{$route}} {
{{- /* The route matched the decoded path with its slashes merged. The raw path must match too. */}}
				@ambiguous not vars_regexp {http.request.uri} ^{{.Pattern}}(/|[?]|$)
				respond @ambiguous "Bad Request" 400
{{- end}}${logsFields ? '\n\t\t\t\tvars route {{if $}}{{.Name}}{{else}}{{$host}}{{.Path}}{{end}}' : ''}
{{- if .Strip}}
				uri path_regexp ^{{.Pattern}}/? /
{{- end}}
{{- if .Servers}}
${isAtLeast(build, '2.11.2') ? '' : READ_SMALL_BODY}				reverse_proxy {{.WeightedEndpoints}} {
					header_up CDN-Loop "roster, {header.CDN-Loop}"
					header_up X-Real-IP {remote_host}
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
					lb_try_duration 8s
					lb_try_interval 10ms${since('2.7', `\n\t\t\t\t\tstream_close_delay ${toSeconds(oldWorkerTimeoutMs)}`)}
					transport http {
						dial_timeout 500ms
						response_header_timeout 60s
{{- /* A reused connection that the instance has just closed cannot be told from a crash, so none is reused. */}}
						keepalive off
					}
				}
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
	handle_errors {${logsFields ? '\n\t\tlog_append error {http.error.message}' : ''}
		respond "{http.error.status_text}"
	}
}
`;
}

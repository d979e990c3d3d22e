import { join } from 'node:path';
import { shell } from '../../core/util/shell-words.ts';
import { PROBE_HEADER } from '../routes/route-probe.ts';
import {
  DOT_SEGMENT,
  formatResource,
  HEADER,
  LOOP,
  type ProxyOptions,
  type ProxySetup,
  resolvePidFile,
} from './setup.ts';

/** Caddy can exceed the default timeouts with thousands of hosts, which would block every later route change. */
const COMMAND_TIMEOUT = '5m';

function formatGlobalOptions({ httpPort, httpsPort, standalone }: ProxyOptions): string {
  const admin = standalone === undefined ? '' : `\tadmin "unix/${join(standalone.runDir, 'admin.sock')}"\n`;
  return `{
${admin}\thttp_port ${httpPort}
\thttps_port ${httpsPort}
\tauto_https disable_redirects
\tskip_install_trust
}
`;
}

function formatTemplate(options: ProxyOptions): string {
  return `${HEADER}
${formatGlobalOptions(options)}
{{/* Caddy obtains a certificate for each host in this list. */ -}}
http://
{{- range routes}}{{if .Host}}{{$host := .Host}}{{range .Routes}}{{if not .Inherited}},
https://{{$host}}{{break}}{{end}}{{end}}{{end}}{{end}} {
	@dot_segment vars_regexp {http.request.uri} (?i)^[^?]*${DOT_SEGMENT}(/|%2f|[?]|$)
	@loop header_regexp Cdn-Loop ${LOOP}
	@probe {
		method OPTIONS
		remote_ip 127.0.0.1
		header ${PROBE_HEADER} *
	}
	route {
		respond @dot_segment 400
		respond @loop 508
		request_header -*_*
		request_header -X-Forwarded-Prefix
		request_header -X-Forwarded-Port
		request_header -Forwarded
{{- range $site, $_ := routes}}

		@site{{$site}} header_regexp Host (?i)^{{.Pattern}}[.]?(:[0-9]*)?$
		route @site{{$site}} {
{{- /* Lets the renderer confirm the routes. Add your own rules, such as redirects, after this one. */}}
			respond @probe "{{.Digest}}" 200
{{- range $route, $_ := .Routes}}
			@path{{$route}} path_regexp ^{{.Pattern}}(/|$)
			route @path{{$route}} {
{{- if .Pattern}}
{{- /* The route matched the decoded path with its slashes merged. The raw path must match too. */}}
				@ambiguous not vars_regexp {http.request.uri} ^{{.Pattern}}(/|[?]|$)
				respond @ambiguous 400
{{- end}}
{{- if .Strip}}
				uri path_regexp ^{{.Pattern}}/? /
{{- end}}
{{- if .Servers}}
				reverse_proxy {{.WeightedEndpoints}} {
					header_up CDN-Loop "roster, {header.CDN-Loop}"
					header_up X-Real-IP {remote_host}
{{- if .Strip}}
					header_up X-Forwarded-Prefix {{.Path}}
{{- end}}
					lb_try_duration 4s
					lb_try_interval 10ms
					fail_duration 2s
					max_fails 3
					transport http {
						dial_timeout 1s
						response_header_timeout 60s
					}
				}
{{- else}}
				respond 503
{{- end}}
			}
{{- end}}
			respond 404
		}
{{- end}}
		respond 404
	}
}
`;
}

export function setUpCaddy(options: ProxyOptions): ProxySetup {
  const { runDir, destDir = '/etc/caddy', program = 'caddy' } = options.standalone ?? {};
  const dest = join(destDir, 'Caddyfile');
  const resource = formatResource(dest, {
    // `caddy validate` would create a certificate authority in the renderer's home directory.
    check_cmd: `${shell`${program}`} adapt --adapter caddyfile --config {{src}} > /dev/null`,
    check_cmd_timeout: COMMAND_TIMEOUT,
    reload_cmd: [program, 'reload', '--config', '{{dest}}'],
    reload_cmd_timeout: COMMAND_TIMEOUT,
    confirm_reload: 'status',
    rollback: true,
  });
  const setup = { dest, resource, template: formatTemplate(options) };
  if (runDir === undefined) return setup;
  const command = [program, 'run', '--pidfile', resolvePidFile(runDir), '--config', dest];
  return { ...setup, standalone: { command, emptyConfig: formatGlobalOptions(options) } };
}

import { join } from 'node:path';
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

const PROBE = `METH_OPTIONS { src 127.0.0.1 } { req.fhdr(${PROBE_HEADER}) -m found }`;

const PACKAGED_SETTINGS = `  log /dev/log local0
  chroot /var/lib/haproxy
  user haproxy
  group haproxy
  daemon`;

/** HAProxy sizes its tables by the descriptor limit, which container engines can set to a billion. */
const STANDALONE_SETTINGS = `  log stdout format raw local0
  noreuseport
  fd-hard-limit 100000`;

function formatGlobal(settings: string, socket: string): string {
  return `global
${settings}
  stats socket "${socket}" mode 600 level admin
  ssl-default-bind-options ssl-min-ver TLSv1.2
`;
}

function formatTemplate({ httpPort, httpsPort, hasIpv6 }: ProxyOptions, global: string): string {
  const bind = (port: number): string => (hasIpv6 ? `bind :::${port} v4v6` : `bind :${port}`);
  return `${HEADER}
${global}
defaults
  mode http
  log global
  option httplog
  option dontlognull
  option redispatch 1
  option idle-close-on-response
  retries 3
  retry-on conn-failure empty-response
  balance roundrobin
  timeout connect 1s
  timeout http-request 10s
  timeout client 60s
  timeout server 60s
  timeout tunnel 1h
  default-server observe layer4 error-limit 10 on-error mark-down fastinter 500ms downinter 500ms

frontend routes
  ${bind(httpPort)}
{{- with certificates}}
  ${bind(httpsPort)} ssl strict-sni alpn h2,http/1.1 crt {{haproxyQuote .Directory}}
  description certificates {{.Digest}}
{{- end}}
  http-request set-var(txn.host) req.fhdr(host),field(1,:),rtrim(.),lower
{{- /* Lets the renderer confirm the routes. Add your own rules, such as redirects, after this one. */}}
  http-request allow if ${PROBE}
  http-request set-var(txn.path) path,url_dec,regsub(/+,/,g),concat(/)
  http-request deny deny_status 400 unless { var(txn.path) -m beg / }
  http-request deny deny_status 400 if { path -m reg -i ${DOT_SEGMENT}(/|%2f|$) }
  http-request return status 508 if { req.fhdr(cdn-loop) -m reg ${LOOP} }
  http-request del-header _ -m sub
  http-request set-header CDN-Loop "roster, %[req.fhdr(cdn-loop)]"
  http-request set-header X-Real-IP %[src,regsub(^::ffff:,)]
  http-request set-header X-Forwarded-For %[req.hdr(x-real-ip)]
  http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
  http-request set-header X-Forwarded-Host %[req.fhdr(host)]
  http-request del-header X-Forwarded-Prefix
  http-request del-header X-Forwarded-Port
  http-request del-header Forwarded
  use_backend probe if ${PROBE}
{{range routes}}
{{- $host := printf "{ var(txn.host) -m reg ^%s$ }" .Pattern}}
{{- if .Exact}}{{$host = printf "{ var(txn.host) -m str %s }" .Host}}{{end}}
{{- $hasRoot := false}}
{{- range .Routes}}
  use_backend {{.Upstream}} if {{$host}}
{{- if .Pattern}} { var(txn.path) -m beg {{.Path}}/ }{{else}}{{$hasRoot = true}}{{end}}
{{- end}}
{{- if not $hasRoot}}
  use_backend not_found if {{$host}}
{{- end}}
{{- end}}
  default_backend not_found

backend probe
{{- range routes}}
{{- $host := printf "-m reg ^%s$" .Pattern}}{{if .Exact}}{{$host = printf "-m str %s" .Host}}{{end}}
  http-request return status 200 content-type text/plain string {{.RoutesDigest}} if { var(txn.host) {{$host}} }
{{- end}}

backend not_found
  http-request return status 404 content-type text/plain string "Not Found"
{{range routes}}{{range .Routes}}{{if not .Inherited}}
backend {{.Upstream}}
{{- if .Pattern}}
{{- /* The frontend matched the decoded path with its slashes merged. The raw path must match too. */}}
  http-request deny deny_status 400 unless { path,concat(/) -m beg {{.Path}}/ }
{{- end}}
  http-request disable-l7-retry unless METH_GET
{{- if .Strip}}
  http-request replace-path ^{{.Pattern}}/?(.*) /\\1
  http-request set-header X-Forwarded-Prefix {{.Path}}
{{- end}}
{{- range .Servers}}
  server {{.Name}} {{.Endpoint}} weight {{.Weight}} check
{{- end}}
{{end}}{{end}}{{end -}}
`;
}

export function setUpHaproxy(options: ProxyOptions): ProxySetup {
  const { runDir, destDir = '/etc/haproxy', program = 'haproxy' } = options.standalone ?? {};
  const dest = join(destDir, 'haproxy.cfg');
  const socket = join(runDir ?? '/run/haproxy', 'admin.sock');
  const pidFile = runDir === undefined ? '/run/haproxy.pid' : resolvePidFile(runDir);
  const global = formatGlobal(runDir === undefined ? PACKAGED_SETTINGS : STANDALONE_SETTINGS, socket);
  const resource = formatResource(dest, {
    check_cmd: [program, '-c', '-f', '{{src}}'],
    reload_pid_file: pidFile,
    reload_signal: 'SIGUSR2',
    haproxy_socket: socket,
    confirm_reload: 'haproxy',
  });
  const standalone = { command: [program, '-W', '-db', '-p', pidFile, '-f', dest], emptyConfig: global };
  return { dest, resource, template: formatTemplate(options, global), ...(runDir !== undefined && { standalone }) };
}

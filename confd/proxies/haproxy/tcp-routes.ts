/** The sections for TCP routes. Each allowed port has one, so a route needs no reload. */
import { logsJson } from '../common/settings.ts';
import { ATTEMPTS_MAX, type TemplateOptions, toSeconds } from '../common/setup.ts';
import { formatTcpLog } from './access-log.ts';
import { formatBind, formatProxyProtocol } from './listeners.ts';
import { formatServerName } from './server-name.ts';

export function formatTcpSections(options: TemplateOptions): string {
  const never = toSeconds(Number.POSITIVE_INFINITY);
  return `
{{- with .TcpPorts}}
defaults
  mode tcp
  log global
  ${formatTcpLog(options)}
  retries ${ATTEMPTS_MAX - 1}
  option redispatch 1
  balance roundrobin
  timeout connect 1s
{{- /* A pooled connection can be idle for days, so only keep-alive probes end one. */}}
  option tcpka
  timeout client ${never}
  timeout server ${never}
  maxconn {{$.TcpConnectionLimit}}
{{range .}}
listen {{.Upstream}}
  ${formatBind(options, '{{.Port}}')}${formatProxyProtocol(options)}${logsJson(options) ? '\n  tcp-request session set-var(sess.route) str({{.Name}})' : ''}
{{- /* There are no checks, because servers such as MySQL block hosts that connect and send nothing. */}}
{{- range .Servers}}
  server ${formatServerName(options, '{{.Name}}', '{{.InstanceId}}')} {{.Endpoint}} weight {{.Weight}}
{{- end}}
{{end}}{{end -}}`;
}

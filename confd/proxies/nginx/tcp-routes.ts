/** The `stream` block for TCP routes. It belongs in the main file, which only `roster confd --proxy` writes. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { isAtLeast } from '../common/build.ts';
import { logsJson } from '../common/settings.ts';
import { ATTEMPTS_MAX, type ProxyBuild, type TemplateOptions, toSeconds } from '../common/setup.ts';
import { formatListen, formatRealIpSources } from './listeners.ts';

const TEXT_LOG = `'$remote_addr [$time_local] $status $bytes_sent route="tcp:$server_port" instance="$upstream_addr" duration=$session_time'`;
const JSON_LOG = `escape=json '{"time":"$time_iso8601","client":"$remote_addr","bytes":$bytes_sent,"duration":$session_time,"route":"tcp:$server_port","instance":"$upstream_addr"}'`;

/** Returns the module's file, '' if the module is built in, or undefined if nginx lacks it. */
function findStreamModule({ details }: ProxyBuild): string | undefined {
  if (/--with-stream(?:\s|$)/.test(details)) return '';
  const read = (name: string): string | undefined => new RegExp(`--${name}=(\\S+)`).exec(details)?.[1];
  const directory = resolve(read('prefix') ?? '/usr/local/nginx', read('modules-path') ?? 'modules');
  const path = resolve(directory, 'ngx_stream_module.so');
  return details.includes('--with-stream=dynamic') && existsSync(path) ? path : undefined;
}

export function findTcpObstacle({ build, standalone }: TemplateOptions): string | undefined {
  if (standalone === undefined) return 'nginx serves TCP routes only under roster confd --proxy; use that, or HAProxy';
  if (findStreamModule(build) !== undefined) return undefined;
  return "nginx lacks its stream module; install it (Debian's package is libnginx-mod-stream), and restart the renderer";
}

export function formatStreamModule({ build }: TemplateOptions): string {
  const path = findStreamModule(build);
  return path ? `{{if .TcpPorts}}load_module "${path}";\n{{end}}` : '';
}

export function formatStreamBlock(options: TemplateOptions): string {
  const { build, hasAccessLog, proxyProtocolPeers } = options;
  const log = logsJson(options) ? JSON_LOG : TEXT_LOG;
  const settings = [
    ...(hasAccessLog ? [`log_format roster ${log};`, 'access_log "" roster;'] : []),
    ...(build.details.includes('--with-stream_realip_module') ? [formatRealIpSources(proxyProtocolPeers)] : []),
    ...(isAtLeast(build, '1.21.4') ? ['proxy_half_close on;'] : []),
  ];
  return `
{{- with .TcpPorts}}
stream {
${settings.filter((line) => line !== '').join('\n')}
proxy_connect_timeout 1s;
proxy_next_upstream_tries ${ATTEMPTS_MAX};
{{- /* A pooled connection can be idle for days, so only keep-alive probes end one. */}}
proxy_timeout ${toSeconds(Number.POSITIVE_INFINITY)};
proxy_socket_keepalive on;
limit_conn_zone $server_port zone=roster_ports:1m;
limit_conn roster_ports {{$.TcpConnectionLimit}};
{{- range .}}{{if .Servers}}
upstream {{.Upstream}} { {{- template "upstream" .}}
}
{{- end}}
server { ${formatListen(options, '{{.Port}}', ' so_keepalive=on')} {{if .Servers}}proxy_pass {{.Upstream}}{{else}}return ""{{end}}; }
{{- end}}
}
{{- end}}`;
}

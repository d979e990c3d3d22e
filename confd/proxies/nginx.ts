import { join } from 'node:path';
import { readFileOrEmpty } from '../../lib/host/read-file.ts';
import { PROBE_HEADER } from '../routes/route-probe.ts';
import {
  DOT_SEGMENT,
  formatResource,
  HEADER,
  LOOP,
  type ProxyOptions,
  type ProxySetup,
  resolvePidFile,
  type Standalone,
} from './setup.ts';

/** The file is included last, so that it never becomes the default server in place of a hand-written site. */
function findDest(): string {
  const usesSites = /^\s*include\s+\S*sites-enabled\/\*\s*;/m.test(readFileOrEmpty('/etc/nginx/nginx.conf'));
  return usesSites ? '/etc/nginx/sites-enabled/zz-roster' : '/etc/nginx/conf.d/zz-roster.conf';
}

function formatSites({ httpPort, httpsPort, hasIpv6 }: ProxyOptions): string {
  const listen = (port: string): string => `listen ${port};${hasIpv6 ? ` listen [::]:${port};` : ''}`;
  const rejectDotSegments = `if ($request_uri ~* "^[^?]*${DOT_SEGMENT}(/|%2f|[?#]|$)") { return 400; }`;
  return `{{- with certificates}}
# Certificates: {{.Digest}}
{{- end}}

map "$request_method $remote_addr $http_${PROBE_HEADER.toLowerCase().replaceAll('-', '_')}" $roster_probe { "~^OPTIONS 127.0.0.1 1$" 1; }
map $http_host $roster_port { ~(:[0-9]+)$ $1; default ""; }
map $http_upgrade $roster_connection { ~*^websocket$ upgrade; default ""; }
map $http_upgrade $roster_upgrade { ~*^websocket$ websocket; default ""; }
{{range routes}}{{range .Routes}}{{if and .Servers (not .Inherited)}}
upstream {{.Upstream}} {
{{- range .Servers}}
  server {{.Endpoint}} weight={{.Weight}} max_fails=3 fail_timeout=2s;
{{- end}}
  keepalive 32;
}
{{end}}{{end}}{{end}}
{{- /* Answers for unknown hosts, unless another file has a default server. */}}
server {
  ${listen(`${httpPort}`)}
{{- if certificates}}
  ${listen(`${httpsPort} ssl`)}
  ssl_reject_handshake on;
{{- end}}
  server_name _roster;
  large_client_header_buffers 4 16k;
  ${rejectDotSegments}
  return 404;
}
{{range routes}}
server {
  ${listen(`${httpPort}`)}
{{- with .Certificate}}
  ${listen(`${httpsPort} ssl`)}
  ssl_certificate {{nginxQuote .}};
  ssl_certificate_key {{nginxQuote .}};
{{- end}}
{{- /* Unlike a plain name, a pattern cannot overflow nginx's hash table or take over a hand-written site. */}}
  server_name ~^{{.Pattern}}$;
  ${rejectDotSegments}
  if ($http_cdn_loop ~ "${LOOP}") { return 508; }
{{- /* Lets the renderer confirm the routes. Add your own rules, such as redirects, after this one. */}}
  if ($roster_probe) { return 200 {{.Digest}}; }
  set $roster_prefix "";

  large_client_header_buffers 4 16k;
  proxy_buffer_size 16k;
  proxy_buffers 8 16k;
  client_max_body_size 0;
  proxy_request_buffering off;
  proxy_http_version 1.1;
  proxy_connect_timeout 1s;
  proxy_read_timeout 60s;
  proxy_next_upstream_tries 4;
  proxy_set_header Host $host$roster_port;
  proxy_set_header Upgrade $roster_upgrade;
  proxy_set_header Connection $roster_connection;
  proxy_set_header X-Real-IP $remote_addr;
  proxy_set_header X-Forwarded-For $remote_addr;
  proxy_set_header X-Forwarded-Proto $scheme;
  proxy_set_header X-Forwarded-Host $host$roster_port;
  proxy_set_header X-Forwarded-Prefix $roster_prefix;
  proxy_set_header X-Forwarded-Port "";
  proxy_set_header Forwarded "";
  proxy_set_header CDN-Loop "roster, $http_cdn_loop";
{{range .Routes}}
  location ~ "^{{.Pattern}}(/|\\z)" {
{{- if .Pattern}}
{{- /* The location matched the decoded path with its slashes merged. The raw path must match too. */}}
    if ($request_uri !~ "^{{.Pattern}}(?:/|(?=[?])|$)(?<roster_rest>.*)") { return 400; }
{{- end}}
{{- if not .Servers}}
    return 503;
{{- else if .Strip}}
    set $roster_prefix {{.Path}};
    proxy_pass http://{{.Upstream}}/$roster_rest;
{{- else}}
    proxy_pass http://{{.Upstream}};
{{- end}}
  }
{{- end}}
  location / { return 404; }
}
{{end}}`;
}

function setUpStandalone(options: ProxyOptions, { program, runDir, destDir }: Standalone): ProxySetup {
  const [dest, pidFile] = [join(destDir, 'nginx.conf'), resolvePidFile(runDir)];
  const nginx = [program, '-e', 'stderr', '-p', runDir, '-g', `pid "${pidFile}";`];
  const tempPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  const formatMain = (sites: string): string => `daemon off;
error_log stderr;
worker_processes auto;
events { worker_connections 1024; }
http {
access_log off;
ssl_protocols TLSv1.2 TLSv1.3;
${tempPaths.join('\n')}
${sites}}
`;
  const check = [...nginx, '-t', '-q', '-c', '{{src}}'];
  return {
    dest,
    resource: formatResource(dest, { check_cmd: check, reload_pid_file: pidFile, confirm_reload: 'nginx' }),
    template: formatMain(formatSites(options)),
    standalone: { command: [...nginx, '-c', dest], emptyConfig: formatMain('') },
  };
}

export function setUpNginx(options: ProxyOptions): ProxySetup {
  if (options.standalone !== undefined) return setUpStandalone(options, options.standalone);
  const dest = findDest();
  // An included file can only be checked in place.
  const shared = { check_cmd: ['nginx', '-t', '-q'], reload_pid_file: '/run/nginx.pid', confirm_reload: 'nginx' };
  return { dest, resource: formatResource(dest, {}, shared), template: `${HEADER}\n${formatSites(options)}` };
}

/** The parts of the Caddyfile that log requests for counting. confd/traffic/caddy-lines.ts parses the result. */
import { isAtLeast } from '../common/build.ts';
import type { TemplateOptions } from '../common/setup.ts';
import { JSON_FIELDS } from './access-log.ts';

const OTHER_LOGGERS = 'admin events pki tls http.acme_client http.auto_https http.handlers http.log.error http.stdlib';
/** Enough of an error message to recognize a failed connection. The rest may contain a client's address. */
const ERROR_START = '.?.?.?.?';

const UNCOUNTED_FIELDS = [
  'request',
  'resp_headers',
  'size',
  'bytes_read',
  'uuid',
  'request_id',
  ...Object.keys(JSON_FIELDS),
];

/** Including the access log would take it away from the default logger, which is right only if it is turned off. */
export function formatCountsLogger({ hasAccessLog }: TemplateOptions): string {
  return `
{{- with .CountsFile}}
	log roster_counts {
		${hasAccessLog ? `exclude ${OTHER_LOGGERS}` : 'include http.log.access'}
		output file "{{.}}" {
			roll_size 10MiB
			roll_keep 1
			roll_uncompressed
		}
		format filter {
			wrap json {
				time_key ""
				level_key ""
				name_key ""
				message_key ""
			}
			fields {
${UNCOUNTED_FIELDS.map((name) => `\t\t\t\t${name} delete`).join('\n')}
				error regexp "(?s)^(${ERROR_START}).*" "$1"
				user_id regexp "(?s)^(route=[^ ]* instance=[^ ]* stage=[^ ]* error=${ERROR_START})?.*" "$1"
			}
		}
	}
{{- end}}`;
}

/** Logs whether a request ended within the route's snippets, where the upstream is not an instance. */
export function markSnippetStage({ build }: TemplateOptions, snippets: string): string {
  const field = isAtLeast(build, '2.8') ? '\n\t\t\t\tlog_append stage {http.vars.stage}' : '';
  return `
{{- if and $counts .Includes}}${field}
				vars stage snippets
{{- end}}${snippets}
{{- if and $counts .Includes}}
				vars stage proxy
{{- end}}`;
}

/** Before 2.8, `user_id` is the only field that a configuration can fill. It stays empty until the response is complete. */
export function formatUserIdFields({ build }: TemplateOptions): string {
  if (isAtLeast(build, '2.8')) return '';
  return `
{{- if .CountsFile}}
		map {http.reverse_proxy.duration} {http.auth.user.id} {
			~^$ ""
			default "route={http.vars.route} instance={http.reverse_proxy.upstream.hostport} stage={http.vars.stage} error={http.error.message}"
		}
{{- end}}`;
}

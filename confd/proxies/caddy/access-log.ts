/** Caddy's access log, and the request IDs in it. */
import { REQUEST_ID_HEADER, VALID_REQUEST_ID } from '../common/request-id.ts';
import { logsJson } from '../common/settings.ts';
import type { TemplateOptions } from '../common/setup.ts';

/** An include file may have changed it. */
const CURRENT_ID = `{http.request.header.${REQUEST_ID_HEADER}}`;

/** Applies unless the response has the header. */
export const RETURN_ID = `header ?${REQUEST_ID_HEADER} ${CURRENT_ID}`;

export const CHOOSE_ID = `
		@client_id header_regexp client_id ${REQUEST_ID_HEADER} ^(${VALID_REQUEST_ID})$
		vars request_id {http.request.uuid}
		vars @client_id request_id {re.client_id.1}
		request_header ${REQUEST_ID_HEADER} {http.vars.request_id}
		${RETURN_ID}`;

/** What the JSON format has beyond Caddy's own fields and those for counting. */
export const JSON_FIELDS = {
  client: '{http.vars.client_ip}',
  method: '{http.request.orig_method}',
  host: '{http.request.host}',
  uri: '{http.request.orig_uri}',
  instance_id: '{roster_instance}',
};

const UPSTREAM = '{http.reverse_proxy.upstream.hostport}';

export function formatLogDirective(options: TemplateOptions): string {
  if (!logsJson(options)) return '\n\tlog';
  return `
	log {
		format filter {
			wrap json {
				time_key time
				time_format rfc3339
				level_key ""
				name_key ""
				message_key ""
			}
			fields {
${['request', 'resp_headers', 'bytes_read', 'user_id', 'uuid', 'stage', 'error'].map((name) => `\t\t\t\t${name} delete`).join('\n')}
				size rename bytes
			}
		}
	}`;
}

/** Requires Caddy 2.8. A placeholder without a value would be logged as null, so the JSON format reads them through maps. */
export function formatLogFields(options: TemplateOptions): string {
  const append = (fields: Record<string, string>): string =>
    Object.entries(fields)
      .map(([name, value]) => `\n\t\tlog_append ${name} ${value}`)
      .join('');
  const shared = { route: '{http.vars.route}', request_id: CURRENT_ID };
  if (!logsJson(options)) return append({ ...shared, instance: UPSTREAM });
  return `
		vars route ""
		map ${UPSTREAM} {roster_address} {
			~(.*) "\${1}"
		}
		map {roster_id} {roster_instance} {
			~(.*) "\${1}"
		}${append({ ...shared, instance: '{roster_address}', ...JSON_FIELDS })}`;
}

/** The dot is the route. Caddy evaluates a map only once the log needs it, when the instance is known. */
export function formatInstanceMap(options: TemplateOptions): string {
  if (!logsJson(options)) return '';
  return `
				map ${UPSTREAM} {roster_id} {
{{- range .Servers}}
					{{.Endpoint}} {{.InstanceId}}
{{- end}}
				}`;
}

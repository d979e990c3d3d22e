/** Formats a proxy's resource file. */
import { formatDuration } from '../../lib/flags/duration.ts';
import { DEFAULT_PROXY_SETTINGS, type ProxySettings } from './common/settings.ts';
import { type ProxyResource, type ResourceFields, TEMPLATE_NAME } from './common/setup.ts';

/** Field names are case-insensitive, and may be quoted. */
const SRC_LINE = new RegExp(`^[ \\t]*["']?src["']?[ \\t]*=[ \\t]*["']${TEMPLATE_NAME}["'].*`, 'im');
const TABLE_START = /^(?=[ \t]*\[\[?[\w."' ]+\]\]?[ \t]*(?:#.*)?$)/m;

function formatFields(table: ResourceFields): string {
  const lines = Object.entries(table).map(([name, value]) => {
    const items = [value].flat().map((item) => JSON.stringify(item));
    return `${name} = ${Array.isArray(value) ? `[${items.join(', ')}]` : items[0]}\n`;
  });
  return lines.join('');
}

export function formatResource({ dest, fields, shared = {} }: ProxyResource, settings: ProxySettings): string {
  const top = formatFields(shared);
  return replaceSettings(
    `${top && `${top}\n`}[template]\n${formatFields({ src: TEMPLATE_NAME, dest, ...fields })}`,
    settings,
  );
}

/** These are written only if they differ from their defaults. */
const toOptionalFields = (settings: Omit<ProxySettings, 'name'>): ResourceFields => ({
  proxy_log_format: settings.accessLogFormat,
  proxy_trusted_proxies: settings.trustedProxies.join(),
  proxy_protocol_from: settings.proxyProtocolPeers.join(),
  proxy_https_redirect: settings.redirectsToHttps,
  proxy_upstream_ca: settings.upstreamCa,
  proxy_max_timeout: formatDuration(settings.maxTimeoutMs),
});

/**
 * Keeps comments and all other lines of a resource file, which the user may have edited. Returns the text unchanged if
 * the template's `src` has no line of its own.
 */
export function replaceSettings(text: string, settings: ProxySettings): string {
  const fields = Object.entries({
    proxy: settings.name,
    proxy_http_port: settings.httpPort,
    proxy_https_port: settings.httpsPort,
    proxy_access_log: settings.hasAccessLog,
    proxy_old_worker_timeout: formatDuration(settings.oldWorkerTimeoutMs),
    ...toOptionalFields(settings),
  });
  const defaults = toOptionalFields(DEFAULT_PROXY_SETTINGS);
  const tables = text.split(TABLE_START);
  const index = tables.findIndex((table) => SRC_LINE.test(table));
  if (index === -1) return text;
  const newline = text.includes('\r\n') ? '\r\n' : '\n';
  let [table, added] = [tables[index]!, ''];
  for (const [name, value] of fields) {
    const assignment = new RegExp(`^([ \\t]*["']?${name}["']?[ \\t]*=[ \\t]*)(?:"[^"]*"|'[^']*'|[^\\s#]+)`, 'im');
    if (assignment.test(table)) table = table.replace(assignment, (_, start) => start + JSON.stringify(value));
    else if (value !== defaults[name]) added += `${newline}${name} = ${JSON.stringify(value)}`;
  }
  tables[index] = table.replace(SRC_LINE, (line) => line + added);
  return tables.join('');
}

/** Formats a proxy's resource file. */
import { formatDuration } from '../../lib/flags/duration.ts';
import type { ProxySettings } from './common/settings.ts';
import { type ProxyResource, type ResourceFields, TEMPLATE_NAME } from './common/setup.ts';

const SRC_LINE = new RegExp(`^\\s*src\\s*=\\s*["']${TEMPLATE_NAME}["'].*\\n`, 'm');
const SETTING_LINE = /^[ \t]*proxy(?:_\w+)?[ \t]*=.*\n?/gm;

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

/** Keeps all other lines of a resource file, which the user may have edited. */
export function replaceSettings(text: string, settings: ProxySettings): string {
  const lines = formatFields({
    proxy: settings.name,
    proxy_http_port: settings.httpPort,
    proxy_https_port: settings.httpsPort,
    proxy_access_log: settings.hasAccessLog,
    proxy_old_worker_timeout: formatDuration(settings.oldWorkerTimeoutMs),
  });
  return text.replace(SETTING_LINE, '').replace(SRC_LINE, (line) => line + lines);
}

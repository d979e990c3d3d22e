import { parse } from 'smol-toml';
import { describe, expect, it } from 'vitest';
import { DEFAULT_PROXY_SETTINGS, type ProxySettings } from '../../../confd/proxies/common/settings.ts';
import { formatResource, replaceSettings } from '../../../confd/proxies/resource-text.ts';

const SETTINGS: ProxySettings = {
  ...DEFAULT_PROXY_SETTINGS,
  name: 'nginx',
  httpPort: 8080,
  httpsPort: 8443,
  hasAccessLog: false,
  oldWorkerTimeoutMs: 90_000,
};
const LINES = `proxy = "nginx"
proxy_http_port = 8080
proxy_https_port = 8443
proxy_access_log = false
proxy_old_worker_timeout = "90s"`;

describe('formatResource', () => {
  it('puts the shared fields before the template, and the settings after its source', () => {
    const resource = { dest: '/a "b"', fields: { rollback: true }, shared: { check_cmd: ['nginx', '-t'] } };
    expect(formatResource(resource, SETTINGS)).toBe(`check_cmd = ["nginx", "-t"]

[template]
src = "routes.tmpl"
${LINES}
dest = "/a \\"b\\""
rollback = true
`);
  });

  it('starts with the template if no field is shared', () => {
    const text = formatResource({ dest: '/a', fields: {} }, SETTINGS);
    expect(text).toBe(`[template]\nsrc = "routes.tmpl"\n${LINES}\ndest = "/a"\n`);
  });
});

describe('replaceSettings', () => {
  it.each([
    ['a comment', '[template]\nsrc = "routes.tmpl" # Ours', '\ndest = "/a"\n'],
    ['other quotes and spacing', `[template]\n\t"src"='routes.tmpl'`, '\ndest = "/a"\n'],
    ['another case', '[Template]\nSrc = "routes.tmpl"', '\ndest = "/a"\n'],
    ['no final newline', '[template]\ndest = "/a"\nsrc = "routes.tmpl"', ''],
    ['a source that is commented out', '[template]\n# src = "routes.tmpl"\nsrc = "routes.tmpl"', '\n'],
  ])('adds the settings once to a file with %s', (_, start, end) => {
    const text = replaceSettings(start + end, SETTINGS);
    expect(text).toBe(`${start}\n${LINES}${end}`);
    expect(replaceSettings(text, SETTINGS)).toBe(text);
  });

  it('keeps Windows line endings', () => {
    const text = replaceSettings('[template]\r\nsrc = "routes.tmpl"\r\n', SETTINGS);
    expect(text).toBe(`[template]\nsrc = "routes.tmpl"\n${LINES}\n`.replaceAll('\n', '\r\n'));
  });

  it('changes a value in place, and keeps its comment', () => {
    const format = (port: string) => `[template]
src = "routes.tmpl"
dest = "/a"
# proxy_http_port = 81
${LINES.replace('proxy_http_port = 8080', `  PROXY_HTTP_PORT=${port} # Behind the firewall`)}
`;
    expect(replaceSettings(format('8_000'), SETTINGS)).toBe(format('8080'));
  });

  it('does not change other templates in the file', () => {
    const other = '[[template]]\nsrc = "other.tmpl"\nproxy = "caddy"\nproxy_http_port = 81\n';
    const text = replaceSettings(`${other}[[template]] # Routes\nsrc = "routes.tmpl"\n${other}`, SETTINGS);
    const unchanged = { src: 'other.tmpl', proxy: 'caddy', proxy_http_port: 81 };
    expect(parse(text)).toEqual({ template: [unchanged, { src: 'routes.tmpl', ...parse(LINES) }, unchanged] });
  });

  it('returns an inline table unchanged', () => {
    const text = 'template = { src = "routes.tmpl", dest = "/a" }\n';
    expect(replaceSettings(text, SETTINGS)).toBe(text);
  });
});

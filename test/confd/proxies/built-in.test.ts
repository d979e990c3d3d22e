import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { PROXY_NAMES } from '../../../confd/proxies/common/settings.ts';
import { renderSample, type Sample } from './sample-sites.ts';

const DEBIAN_VERSIONS = { nginx: '1.22.1', haproxy: '2.6.12', caddy: '2.6.2' };
const PLAIN = { web: ['shop.example.com'] };

it.each(PROXY_NAMES)('renders the example for %s', async (name) => {
  const snippet = readFileSync(
    new URL(`../../../examples/routes/snippets/${name}/password.conf`, import.meta.url),
    'utf8',
  );
  const text = renderSample(name, {
    version: DEBIAN_VERSIONS[name],
    services: {
      web: ['shop.example.com', '*.preview.test'],
      api: ['shop.example.com/api:strip'],
      admin: ['admin.example.com:https:sticky:use=password'],
      orders: ['rpc.example.com:grpc:timeout=5m'],
    },
    // These keep HAProxy's example independent of the host.
    files: {
      'snippets/password': snippet.trim(),
      ...(name === 'haproxy' && { global: '  user haproxy\n  maxconn 50000' }),
    },
  });
  await expect(text).toMatchFileSnapshot(`rendered/${name}.conf`);
});

describe('HAProxy', () => {
  it.each([
    ['2.6.12', PLAIN, 'alpn http/1.1'],
    ['2.6.12', { rpc: ['rpc.example.com:grpc'] }, 'alpn h2,http/1.1'],
    ['3.0.11', PLAIN, 'alpn h2,http/1.1'],
  ])('%s with %j offers %s', (version, services, alpn) => {
    expect(/alpn \S+/.exec(renderSample('haproxy', { version, services }))?.[0]).toBe(alpn);
  });

  it('passes unsafe requests to itself only where it has to, and where no file would notice', () => {
    const isUsed = (sample: Partial<Sample>) =>
      renderSample('haproxy', { version: '2.8.5', services: PLAIN, ...sample }).includes('fresh_connection');
    expect(isUsed({})).toBe(true);
    expect(isUsed({ version: '3.0.11' })).toBe(false);
    expect(isUsed({ isCopy: true })).toBe(false);
    expect(isUsed({ files: { 'all-hosts': 'http-request redirect scheme https unless { ssl_fc }' } })).toBe(true);
    expect(isUsed({ files: { 'all-hosts': 'http-request set-header X-Name %[ssl_fc_sni]' } })).toBe(false);
  });

  it.each([
    ['# No ssl_fc_sni here', '# No ssl_fc_sni here'],
    ['acl secure ssl_fc', 'acl secure dst_port 443'],
    [
      'http-request deny unless { ssl_fc } { path /ssl_fc_sni }',
      'http-request deny unless { dst_port 443 } { path /ssl_fc_sni }',
    ],
  ])('keeps the second pass next to: %s', (include, expected) => {
    const text = renderSample('haproxy', { version: '2.6.12', services: PLAIN, files: { 'all-hosts': include } });
    expect(text).toContain('fresh_connection');
    expect(text.split('\n')).toContain(expected);
  });

  it.each([
    ['maxconn 800 # A comment\nlisten stats\n  maxconn 10', ['fe_conn lt 400', 'lt 100']],
    ['maxconn 800\nmaxconn 4000', ['fe_conn lt 400', 'lt 100']],
    ['ulimit-n 1600', ['fe_conn lt 400', 'lt 100']],
    ['maxconn "$LIMIT"', null],
  ])('limits the second pass for %j', (global, expected) => {
    const text = renderSample('haproxy', { version: '2.6.12', services: PLAIN, files: { global } });
    expect(text.match(/(?:fe_conn )?\blt \d+/g)).toEqual(expected);
  });

  it('runs its session rule before the request rules, which HAProxy 3.4 otherwise warns of', () => {
    const text = renderSample('haproxy', { version: '3.4.0', services: PLAIN, trustedProxies: ['10.0.0.0/8'] });
    expect(/\w+-request/.exec(text.slice(text.indexOf('frontend')))?.[0]).toBe('tcp-request');
  });
});

describe('Caddy', () => {
  const listSettings = (version: string, global?: string) =>
    renderSample('caddy', { version, services: PLAIN, files: global === undefined ? {} : { global } }).match(
      /servers.*|protocols.*|0rtt.*|read_body_idle.*/g,
    );

  it('offers HTTP/3 only where it can refuse early data', () => {
    expect(listSettings('2.10.2')).toEqual(['servers {', 'protocols h1 h2']);
    expect(listSettings('2.11.2')).toEqual(['servers {', '0rtt off']);
    expect(listSettings('2.11.5')).toEqual(['servers {', '0rtt off', 'read_body_idle 86400s']);
  });

  it("adds its settings to the user's blocks, and keeps the user's protocols", () => {
    expect(listSettings('2.6.2', 'servers {\nmetrics\n}')).toEqual(['servers {', 'protocols h1 h2']);
    expect(listSettings('2.6.2', 'servers {\nprotocols h1\n}')).toEqual(['servers {', 'protocols h1']);
    expect(listSettings('2.6.2', 'servers :80 {\nmetrics\n}')).toEqual([
      'servers {',
      'protocols h1 h2',
      'servers :80 {',
      'protocols h1 h2',
    ]);
  });
});

describe('nginx', () => {
  const render = (route: string) => renderSample('nginx', { version: '1.22.1', services: { web: [route] } });

  it.each([
    ['*.example.com', true],
    ['shop.example.com:https', true],
    ['*.example.com:https', false],
  ])('pools the connections of %s: %s', (route, isPooled) => {
    const text = render(route);
    expect(/keepalive \d/.test(text)).toBe(isPooled);
    expect(/roster_upstream \w.*roster_connection close/.test(text)).toBe(!isPooled);
  });
});

describe('underscores in header names', () => {
  const dropsAll = (text: string) =>
    /_ -m sub|-\*_\*/.test(text) || (/^http \{/m.test(text) && !/underscores_in_headers on/.test(text));

  it.each([
    ['haproxy', 'http-request del-header X-Auth- -m beg'],
    ['haproxy', 'http-request lua.login'],
    ['haproxy', 'http-request set-header "$HEADER" 1'],
    ['caddy', 'request_header -X-Auth-*'],
    ['caddy', 'import /etc/caddy/login'],
    ['nginx', 'more_clear_input_headers X-Auth-*;'],
    ['nginx', 'underscores_in_headers off;'],
    ['nginx', 'proxy_set_header A-B-C-D-E-F-G-H 1;'],
  ] as const)('are all dropped by %s next to: %s', (name, text) => {
    const sample = { version: DEBIAN_VERSIONS[name], services: PLAIN };
    expect(dropsAll(renderSample(name, sample))).toBe(false);
    expect(dropsAll(renderSample(name, { ...sample, files: { 'all-hosts': text } }))).toBe(true);
  });

  it.each(PROXY_NAMES)("are all dropped by a copy of %s's template", (name) => {
    expect(dropsAll(renderSample(name, { version: DEBIAN_VERSIONS[name], services: PLAIN, isCopy: true }))).toBe(true);
  });

  it('are all dropped by nginx behind trusted proxies', () => {
    expect(dropsAll(renderSample('nginx', { version: '1.22.1', services: PLAIN, trustedProxies: ['::1'] }))).toBe(true);
  });
});

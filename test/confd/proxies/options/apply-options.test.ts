import { expect, it } from 'vitest';
import { renderBuiltIn } from '../../../../confd/proxies/built-in.ts';
import { DEFAULT_PROXY_SETTINGS, PROXY_NAMES } from '../../../../confd/proxies/common/settings.ts';
import { applyIncludes } from '../../../../confd/proxies/common/sites.ts';
import { findOptionFault as findHaproxyFault } from '../../../../confd/proxies/haproxy/option-faults.ts';
import { findIncludeFault, findOptionFault } from '../../../../confd/proxies/nginx/include-faults.ts';
import { parseDirectives } from '../../../../confd/proxies/nginx/syntax.ts';
import { acceptAll, applyOptions, COMBINATIONS_MAX } from '../../../../confd/proxies/options/apply-options.ts';
import { refuseOptions, toRefusedRoutes } from '../../../../confd/routes/refusals.ts';
import { toSiteView } from '../../../../confd/routes/site-view.ts';
import { collectClaims } from '../../../../model/routes/claims.ts';
import { arrangeSites } from '../../../../model/routes/sites.ts';
import { buildRouteTable } from '../../../../model/routes/table.ts';

const POLICY = { domains: {}, allowHostless: true, allowLoopback: true };
const INSTANCE = { id: '1', ip: '10.0.0.1', port: 80, protocol: 'tcp', state: 'up', weight: 1, created: 1 } as const;
const OFFICE = 'allow 192.0.2.0/24; deny all;';

function buildSites(services: Record<string, readonly string[]>) {
  const claims = Object.entries(services).map(([name, routes]) =>
    collectClaims(
      name,
      routes.map((route, id) => ({ ...INSTANCE, id: `${id}`, routes: [route] })),
      POLICY,
    ),
  );
  return arrangeSites(buildRouteTable(claims, POLICY), POLICY).sites.map((site) => toSiteView(site, () => undefined));
}

const toIncludes = (files: Record<string, string>) => ({
  texts: new Map(Object.entries(files)),
  blocked: new Set<string>(),
});

function render(name: (typeof PROXY_NAMES)[number], routes: readonly string[], files: Record<string, string>): string {
  const build = { program: name, version: '9.9.9', details: '' };
  const options = { ...DEFAULT_PROXY_SETTINGS, name, build, hasIpv6: false, upstreamCa: '/ca.pem' };
  return renderBuiltIn(options, buildSites({ web: routes }), toIncludes(files), undefined);
}

it('refuses the routes that a template without options would expose, and no others', () => {
  const sites = buildSites({ web: ['a.com', 'a.com/admin:use=sso', 'b.com', 'b.com/chat:sticky'], api: ['a.com/api'] });
  const plain = refuseOptions(sites);
  const served = plain.sites.flatMap(({ routes }) => routes.filter(({ servers }) => servers.length > 0));
  expect(served.map(({ name }) => name)).toEqual(['a.com/api', 'b.com']);
  expect(plain.refusals.get('a.com')).toContain('would expose a.com/admin');
});

it('reports that unlisted routes may be refused too', () => {
  const refused = toRefusedRoutes(new Map(Array.from({ length: 150 }, (_, at) => [`h${at}`, 'reason'])));
  expect([refused.length, refused.at(-1)]).toEqual([100, { reason: expect.stringContaining('150 routes') }]);
});

const selectSnippets = (bits: number): string =>
  Array.from({ length: 10 }, (_, at) => ((bits + 1) & (1 << at) ? `:use=s${at}` : '')).join('');

it.each([
  ['combinations', 1, selectSnippets, COMBINATIONS_MAX + 10],
  ['2 MiB', 60_000, () => ':use=s0', 100],
])('keeps a greedy service from using up the limit on %s', (limit, bytes, formatOptions, count) => {
  const includes = toIncludes(
    Object.fromEntries(Array.from({ length: 11 }, (_, at) => [`snippets/s${at}`, '#'.repeat(bytes)])),
  );
  const greedy = Array.from({ length: count }, (_, at) => `h${at}.a.com${formatOptions(at)}`);
  const sites = applyIncludes(buildSites({ greedy, modest: ['z.com:use=s10'] }), includes);
  const { refusals } = applyOptions(sites, { includes, settings: DEFAULT_PROXY_SETTINGS, judge: acceptAll });
  expect([...new Set(refusals.values())]).toEqual([expect.stringContaining(limit)]);
  expect(refusals.has('z.com')).toBe(false);
});

it.each(PROXY_NAMES)('renders the largest table of routes with options within the limits, for %s', (name) => {
  const domain = `${`${'a'.repeat(60)}.`.repeat(3)}com`;
  const path = `${'/a'.repeat(63)}:strip:sticky:https:timeout=1h:use=a`;
  // Half of the hosts inherit the wildcard's route.
  const own = Array.from({ length: 1_400 }, (_, at) => `${at}.${at % 2}.${domain}/a${path}`);
  const snippet = `proxy_set_header A ${'a'.repeat(900)};`;
  const text = render(name, [...own, `*.0.${domain}/b${path}`], { 'snippets/a': snippet });
  expect(text.split(snippet).length).toBeGreaterThan({ nginx: 8_400, haproxy: 1_400, caddy: 2_100 }[name]);
  // nginx has no room to remove the aliases of its headers.
  expect(text).not.toContain('underscores_in_headers');
});

it.each<[Record<string, string>, string]>([
  [{ 'snippets/a': 'allow 192.0.2.1; gzip_types text/plain' }, 'missing ";"'],
  [{ 'snippets/a': 'deny all; } location /x {' }, 'unmatched "}"'],
  [{ 'snippets/a': 'limit_except GET { allow all; }' }, 'would skip the rules of other files'],
  [{ 'snippets/a': 'client_max_body_size 1m;' }, "move it to the host's file"],
  [{ 'snippets/a': 'location /login { return 200; }' }, 'take requests away'],
  [{ 'snippets/a': 'location = /login { return 200; }' }, 'take requests away'],
])('rejects the nginx snippet %j', (files, message) => {
  expect(findIncludeFault(toIncludes(files).texts)).toContain(message);
});

it.each<['nginx' | 'haproxy', Record<string, string>, string | undefined]>([
  ['nginx', { 'snippets/a': OFFICE, 'snippets/b': OFFICE }, '"allow" in snippets/a.conf would override'],
  ['nginx', { 'a.com': OFFICE, 'snippets/b': 'deny all;' }, '"allow" in a.com.conf would override'],
  ['nginx', { global: 'auth_request /a;', 'snippets/b': 'auth_request off;' }, 'nginx applies only one'],
  ['nginx', { 'all-hosts': 'satisfy any; auth_basic a;', 'snippets/b': OFFICE }, 'snippets/b.conf optional'],
  ['nginx', { 'all-hosts': OFFICE, 'snippets/b': 'satisfy any; auth_basic a;' }, 'all-hosts.conf optional'],
  ['nginx', { 'snippets/a': 'rewrite ^ /a break;', 'snippets/b': 'return 403;' }, '"break" in snippets/a.conf'],
  ['nginx', { 'a.com': OFFICE, 'snippets/a': 'auth_basic a;', 'snippets/b': 'rewrite ^ /a break;' }, undefined],
  ['nginx', { 'snippets/a': `satisfy any; ${OFFICE} auth_basic a;`, 'snippets/b': 'gzip on;' }, undefined],
  ['haproxy', { 'all-hosts': ' http-request allow if LOCALHOST', 'snippets/a': '#' }, 'would skip later rules'],
  [
    'haproxy',
    { 'a.com': 'tcp-request content accept if HTTP', 'snippets/a': 'tcp-request  content reject' },
    'a.com.conf would skip',
  ],
  ['haproxy', { 'snippets/a': '"http-request" al"low"#c' }, 'would skip later rules'],
  ['haproxy', { 'snippets/a': 'tcp-request content \\x61ccept' }, 'spell it out'],
  ['haproxy', { 'snippets/a': 'http-request "$ACTION"' }, 'spell it out'],
  ['haproxy', { 'snippets/a': 'http-request set-header A "$B"\ncompression type a\\ b' }, undefined],
  [
    'nginx',
    { 'snippets/a': 'if ($a) { add_header A 1; }', 'snippets/b': 'if ($b) { set $c 1; }' },
    'would hide the headers',
  ],
  ['nginx', { 'snippets/a': 'if ($a) { add_header A 1; }', 'snippets/b': 'if ($b) { return 403; }' }, undefined],
  ['haproxy', { 'snippets/a': 'http-response allow', 'snippets/b': 'http-response deny' }, 'a.conf would skip'],
  [
    'haproxy',
    {
      'snippets/a': 'tcp-request content accept if LOCALHOST\ntcp-request content reject',
      'snippets/b': 'http-request deny',
    },
    undefined,
  ],
  ['haproxy', { 'a.com': 'acl ok src 10.0.0.1', 'snippets/a': 'acl ok src 10.0.0.2' }, '"acl ok" is in both'],
  ['haproxy', { 'snippets/a': 'http-request track-sc0 src', 'snippets/b': 'http-request track-sc0 path' }, 'track-sc0'],
  ['haproxy', { 'snippets/a': 'acl ok src 10.0.0.1\nacl ok src 10.0.0.2\n# http-request allow' }, undefined],
])('judges the %s combination %j', (proxy, files, message) => {
  const snippets = Object.keys(files).filter((name) => name.startsWith('snippets/'));
  const fault = (proxy === 'nginx' ? findOptionFault : findHaproxyFault)({
    ...toIncludes(files),
    snippets,
    grpc: false,
  });
  expect(fault).toEqual(message && expect.stringContaining(message));
});

it.each([
  ['', 'proxy', 4],
  [':grpc', 'grpc', 3],
])("repeats what a snippet would hide in each of nginx's locations for a route with %j", (option, module, count) => {
  const text = render('nginx', [`a.com:use=a${option}`], {
    global: 'add_header Global 1; limit_req zone=global;',
    'all-hosts': `${OFFICE} add_header Host 1; proxy_set_header X-Host 1; error_page 403 = @page;`,
    'snippets/a':
      'allow 10.0.0.1; add_header Own 1; limit_req zone=own; proxy_set_header host own; error_page 401 = @login;',
  });
  const locations = parseDirectives(text)
    .at(-1)!
    .children!.filter(({ words }) => /host[.]a[.]com(?::[a-z]+)?$/.test(words[1] ?? ''));
  expect(locations).toHaveLength(count);
  for (const { children } of locations) {
    const select = (pattern: RegExp) =>
      children!.map(({ words }) => words.join(' ')).filter((line) => pattern.test(line));
    expect(select(/^(?:allow|deny)/)).toEqual(['allow 192.0.2.0/24', 'deny all', 'allow 10.0.0.1']);
    expect(select(/^add_header/)).toEqual([
      'add_header Host 1',
      'add_header Own 1',
      'add_header X-Request-ID $roster_reply_id always',
    ]);
    expect(select(/^limit_req/)).toEqual(['limit_req zone=global', 'limit_req zone=own']);
    expect(select(/^error_page 40/)).toEqual(['error_page 401 = @login', 'error_page 403 = @page']);
    expect(select(new RegExp(`^${module}_set_header (?:host|X-Host|X-Real-IP) `, 'i')).sort()).toEqual(
      ['X-Host 1', 'X-Real-IP $remote_addr', 'host own'].map((header) => `${module}_set_header ${header}`),
    );
  }
});

it.each(PROXY_NAMES)('shortens a timeout to the limit, for %s', (name) => {
  expect(render(name, ['a.com:timeout=48h'], {})).toMatch(/(?:read_timeout|timeout server|header_timeout) 86400s/);
});

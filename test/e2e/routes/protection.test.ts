/** No request reaches a protected route without its snippets, in any of the proxies. */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { ProxyName } from '../../../confd/proxies/proxies.ts';
import { MARKERS_PREFIX, serializeMarker } from '../../../model/services/hold-marker.ts';
import { formatUnmarkedCopy } from '../../confd/proxies/plain-files.ts';
import { type Declaration, formatDeclaration } from '../../model/routes/oracle.ts';
import { requirePeers } from '../../support/peers.ts';
import { byTier, readEnvInteger } from '../../support/tier.ts';
import { Balancer, eventually } from './balancer.ts';
import { DEBIAN_BUILDS, selectBuilds } from './builds.ts';
import * as oracle from './protection-oracle.ts';

/** `clash` makes two snippets fail together. Any two Caddy snippets work together, so those share a broken part. */
const SYNTAX = {
  nginx: { mark: 'proxy_set_header X-Snippet-NAME applied;', clash: 'gzip off;', deny: 'deny all;' },
  haproxy: {
    mark: 'http-request set-header X-Snippet-NAME applied',
    clash: 'acl ok always_true',
    deny: 'http-request deny',
  },
  caddy: { mark: 'request_header X-Snippet-NAME applied', clash: undefined, deny: 'respond 403' },
};

/** A user's template, which knows nothing of route options. */
function formatOwnTemplate({ proxy, httpPort }: Balancer): string {
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  const user = process.geteuid?.() === 0 ? 'user nobody nogroup;' : '';
  const templates: Record<ProxyName, string> = {
    nginx: `daemon off; ${user} error_log stderr; events {}
      http {
        access_log off; ${paths.join(' ')}
        server { listen ${httpPort}; return 404; }
        {{range routes}}server {
          listen ${httpPort};
          server_name ~^{{.Pattern}}$;
          if ($request_method = OPTIONS) { return 200 {{.Digest}}; }
          {{range .Routes}}location ~ "^{{.Pattern}}(/|$)" {
            {{with .Servers}}proxy_pass http://{{(index . 0).Endpoint}};{{else}}return 503;{{end}}
          }
          {{end}}location / { return 404; }
        }
        {{end}}
      }\n`,
    haproxy: `global
        stats socket "{{.RunDir}}/admin.sock" mode 600 level admin
      defaults
        mode http
        timeout connect 10s
        timeout client 60s
        timeout server 60s
      frontend routes
        bind :${httpPort}
        http-request set-var(txn.host) req.fhdr(host),field(1,:),rtrim(.),lower
        {{range routes}}{{$host := printf "{ var(txn.host) -m reg ^%s$ }" .Pattern}}
        http-request return status 200 content-type text/plain string {{.RoutesDigest}} if METH_OPTIONS {{$host}}
        {{end}}
        {{range routes}}{{$host := printf "{ var(txn.host) -m reg ^%s$ }" .Pattern}}
        {{range .Routes}}use_backend {{.Upstream}} if {{$host}} { path,concat(/) -m beg {{.Path}}/ }
        {{end}}use_backend unrouted if {{$host}}
        {{end}}
      backend unrouted
      {{range routes}}{{range .Routes}}{{if not .Inherited}}backend {{.Upstream}}
        {{range .Servers}}server {{.Name}} {{.Endpoint}}
        {{end}}
      {{end}}{{end}}{{end}}\n`,
    caddy: `{
        admin "unix/{{.RunDir}}/admin.sock"
      }
      http://:${httpPort} {
        @probe method OPTIONS
        route {
          {{range $site, $_ := routes}}@site{{$site}} header_regexp Host (?i)^{{.Pattern}}[.]?(:[0-9]*)?$
          route @site{{$site}} {
            respond @probe "{{.Digest}}" 200
            {{range $route, $_ := .Routes}}@path{{$route}} path_regexp ^{{.Pattern}}(/|$)
            {{if .Servers}}reverse_proxy @path{{$route}} {{.WeightedEndpoints}}{{else}}respond @path{{$route}} 503{{end}}
            {{end}}respond 404
          }
          {{end}}respond 404
        }
      }\n`,
  };
  return templates[proxy];
}

/** Caddy decodes and encodes a path with a backslash before it routes and forwards it. */
const reencode = (url: string): string =>
  url.replace(/^[^?]*\\[^?]*/, (path) => decodeURIComponent(path).replaceAll('\\', '%5C'));

describe.each(selectBuilds(DEBIAN_BUILDS))('%s', (peer, { proxy, program }) => {
  const balancer = new Balancer(proxy, program);
  const { mark, clash, deny } = SYNTAX[proxy];
  const listFlags = () => ['--confdir', balancer.confDir, '--allow-hostless-routes'];
  beforeAll(() => balancer.open());
  afterAll(() => balancer.close());
  beforeEach(async (context) => {
    requirePeers(context, peer);
    await balancer.clear();
    await rm(balancer.confDir, { recursive: true, force: true });
    for (const name of ['a', 'b', 'clash1', 'clash2'])
      await balancer.writeInclude(
        `snippets/${name}`,
        `${mark.replace('NAME', name)}\n${name.length > 1 ? (clash ?? '') : ''}`,
      );
    await balancer.writeInclude('snippets/broken', 'misspelled directive;');
  });

  /** Returns the lease of the service that is to be held. */
  async function register(declarations: readonly Declaration[]): Promise<bigint> {
    const { ID: lease } = await balancer.client.leaseGrant(600);
    const marker = serializeMarker({ leases: { '/catalog/': lease.toString(16) }, writer: 'a', writtenMs: 1 });
    for (const [id, each] of declarations.entries()) {
      const record = await balancer.describe(each.service, [formatDeclaration(each)], {
        state: each.isHealthy ? 'up' : 'failing',
      });
      const isHeld = each.service === oracle.HELD_SERVICE;
      if (isHeld) await balancer.client.put(`${MARKERS_PREFIX}${each.service}/${id}`, marker);
      await balancer.client.put(`/catalog/${each.service}/${id}`, record, isHeld ? { lease } : {});
    }
    return lease;
  }

  it('agrees with the rules for random options, also with held instances, in an outage and with a custom template', async () => {
    const firstSeed = readEnvInteger('FC_SEED', 1);
    const rules = new Set<string>();
    for (let seed = firstSeed; seed < firstSeed + byTier({ ci: 1, soak: 30 }); seed++) {
      const declarations = (await fc.sample(oracle.declarations, { seed, numRuns: 1 }))[0]!.map((each) => ({
        ...each,
        options: each.options!.map((option) => (clash ? option : option.replace('clash2', 'broken'))),
      }));
      const check = async (phase: string, count: number, appliesOptions = true): Promise<void> => {
        for (const request of await fc.sample(oracle.request, { seed, numRuns: count })) {
          const reply = await balancer.fetch(request.host, request.url);
          const url = proxy === 'caddy' ? reencode(request.url) : request.url;
          const verdict = oracle.judge(declarations, { ...request, url }, reply, appliesOptions);
          expect(verdict, `seed ${seed}, ${phase}: ${request.host} ${request.url}`).not.toHaveProperty('fault');
          if ('rule' in verdict) rules.add(verdict.rule);
          if (phase === 'registered')
            expect(await balancer.predict(request.host, url), `route list: ${request.host} ${url}`).toEqual({
              status: reply.status,
              service: reply.service,
            });
        }
      };
      const template = join(balancer.confDir, 'templates/routes.tmpl');
      await balancer.clear();
      await balancer.client.delete(MARKERS_PREFIX, { prefix: true });
      await rm(template, { force: true });
      const lease = await register(declarations);
      await balancer.start(listFlags());
      await check('registered', 400);

      await balancer.client.leaseRevoke(lease);
      await eventually(async () => (await balancer.readReport())!.routing!.held.length).toBeGreaterThan(0);
      await balancer.applied();
      await check('held', 100);

      await balancer.stopRenderer();
      await balancer.stopStore();
      balancer.launch(listFlags());
      await eventually(() => balancer.fetch('a.localhost')).toBeDefined();
      await check('outage', 100);

      await balancer.stopRenderer();
      await balancer.startStore();
      await balancer.clear();
      await register(declarations);
      await writeFile(template, formatOwnTemplate(balancer));
      await balancer.start(listFlags());
      await check('own template', 200, false);
      expect(await balancer.ctl('route', 'list')).toContain('the template does not apply route options');
    }
    expect([...rules]).toEqual(expect.arrayContaining(['open', 'protected', 'disguised', 'refused', 'hidden', '503']));
  });

  it('uses the built-in template instead of an unmarked copy, and reports the copy as outdated', async () => {
    const path = join(balancer.confDir, 'templates/routes.tmpl');
    await writeFile(path, formatUnmarkedCopy(proxy));
    await balancer.register('web/1', ['live.localhost:use=a']);
    await balancer.start(listFlags());
    expect(await balancer.ask('live.localhost')).toBe('web');
    expect((await balancer.readReport())?.routing?.outdatedTemplate).toEqual({ path, version: 'unmarked' });
  });

  it('follows new labels and edited snippets, and says why a route answers 503', async () => {
    const askAll = (...hosts: string[]) => Promise.all(hosts.map((host) => balancer.ask(`${host}.localhost`)));
    await balancer.register('web/1', ['live.localhost', 'late.localhost:use=late', 'tls.localhost:https']);
    await balancer.register('web/2', ['typo.localhost:stickey', '*.localhost']);
    // No periodic render may correct a stale report.
    const flags = [...listFlags(), '--interval', '3600'];
    await balancer.start(flags);
    expect(await askAll('live', 'late', 'tls', 'typo')).toEqual(['web', 503, 503, 503]);
    await eventually(async () => (await balancer.ctl('failing')).replace(/\s+/g, ' ')).toSatisfy((text: string) =>
      ['snippets/late.conf does not exist', '--proxy-upstream-ca', 'unknown option'].every((part) =>
        text.includes(part),
      ),
    );

    await balancer.register('web/3', ['live.localhost:use=a']);
    await eventually(() => balancer.fetch('live.localhost')).toMatchObject({ headers: { 'x-snippet-a': 'applied' } });
    await balancer.writeInclude('snippets/late', deny);
    await eventually(() => askAll('late')).toEqual([403]);
    await balancer.writeInclude('snippets/late', '');
    await eventually(() => balancer.ctl('failing')).toMatch(/late\.conf: the file is empty.*last good version/s);
    await eventually(() => balancer.ctl('route', 'list')).toMatch(/use=late +web +1\/1 +active/);
    await balancer.start(flags, true);
    expect(await askAll('late')).toEqual([403]);
    await rm(join(balancer.confDir, 'templates/routes.d/snippets/late.conf'));
    await eventually(() => askAll('late', 'live')).toEqual([503, 'web']);
    await eventually(() => balancer.ctl('route', 'list')).toMatch(/use=late +web +1\/1 +refused/);
  });
});

it("handles conditions, error pages and included files in nginx's snippets", async (context) => {
  requirePeers(context, 'nginx');
  const balancer = new Balancer('nginx');
  context.onTestFinished(() => balancer.close());
  await balancer.open();
  await balancer.writeInclude('all-hosts', 'add_header X-All 1 always;');
  await balancer.writeInclude('snippets/cors', 'if ($request_method = GET) { add_header X-Cors 1; }');
  await balancer.writeInclude('snippets/other', 'add_header X-Other 1;');
  await balancer.writeInclude(
    'snippets/page',
    'error_page 502 =418 /down; location = /down { internal; return 200 down; }',
  );
  await balancer.register('web/1', ['localhost/up:sticky:use=cors:use=other']);
  await balancer.register('dead/1', ['localhost/dead:use=page'], { port: 1 });
  await balancer.start(['--confdir', balancer.confDir]);
  const { headers } = await fetch(`http://localhost:${balancer.httpPort}/up`);
  expect([...headers.keys()]).toEqual(expect.arrayContaining(['x-all', 'x-cors', 'x-other']));
  expect(headers.get('set-cookie')).toContain('roster_');
  for (const method of ['GET', 'POST']) expect(await balancer.ask('localhost', '/dead', { method })).toBe(418);

  const included = join(balancer.directory, 'included');
  await writeFile(included, '');
  await balancer.writeInclude('snippets/outer', `include ${included}; deny all;`);
  await balancer.register('outer/1', ['outer.localhost:use=outer']);
  const post = () => balancer.ask('outer.localhost', '/', { method: 'POST' });
  await eventually(post).toBe(403);
  await writeFile(included, 'limit_except GET { allow all; }');
  await balancer.register('other/1', ['other.localhost']);
  await eventually(post).toBe(503);
});

import { expect, it } from 'vitest';
import { adaptSites } from '../../../../confd/proxies/nginx/adapt-sites.ts';
import { canDefineMaps } from '../../../../confd/proxies/nginx/request-id.ts';

const SITES = 'include /nonexistent/conf.d/*.conf;';

it.each([
  [`http { ${SITES} }`, true],
  [`http { map_hash_bucket_size 128; ${SITES} }`, true],
  [`http { # map_hash_max_size\n ${SITES} map_hash_bucket_size 128; }`, false],
])('defines a map only where nginx would still accept the settings for maps: %s', (mainFile, expected) => {
  expect(canDefineMaps(mainFile)).toBe(expected);
});

it('refers to no request ID for a copy of the template that defines none', () => {
  const site = { host: 'a.test', key: 'a.test', pattern: 'a[.]test', exact: true, certificate: '', guards: [] };
  const sites = [{ ...site, digest: '0', routesDigest: '0', routes: [], includes: ['add_header A 1;'] }];
  const mentionsId = (hasIds: boolean) => /roster_\w*id/.test(JSON.stringify(adaptSites(sites, '', hasIds)));
  expect([mentionsId(true), mentionsId(false)]).toEqual([true, false]);
});

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { findIncludeFault } from '../../../../confd/proxies/nginx/include-faults.ts';

const OFFICE = 'allow 192.0.2.0/24; deny all;';

it.each<[Record<string, string>, string]>([
  [{ 'a.test': 'listen 81;' }, '"listen" is set by Roster'],
  [{ 'all-hosts': 'server_name b.test;' }, '"server_name" is set by Roster'],
  [{ 'all-hosts': OFFICE, 'a.test': OFFICE }, '"allow" in all-hosts.conf would override "deny" in a.test.conf'],
  [{ 'all-hosts': OFFICE, '*.test': OFFICE }, '"allow" in all-hosts.conf would override "deny" in *.test.conf'],
  [{ '*.test': OFFICE, 'a.test': 'deny all;' }, '"allow" in *.test.conf would override "deny" in a.test.conf'],
  [{ global: OFFICE }, 'move "allow" to all-hosts.conf'],
  [{ global: 'deny 198.51.100.7;' }, 'move "deny" to all-hosts.conf'],
  ...['/teams/*/acl.conf', '/acl/[0-9]*.conf', '/acl/of?.conf', '/acl/*-*.conf', '../snippets/*.conf', '/acl/\\a*'].map(
    (pattern): [Record<string, string>, string] => [
      { 'a.test': `location /a { include ${pattern}; }` },
      `include ${pattern}: a pattern must be an absolute path`,
    ],
  ),
])('rejects %j', (files, message) => {
  expect(findIncludeFault(new Map(Object.entries(files)))).toContain(message);
});

it.each([
  { global: 'server { listen 81; server_name b.test; deny all; }' },
  { 'a.test': 'include proxy_params; include /missing/*.conf;' },
  { 'all-hosts': OFFICE },
  { 'all-hosts': 'deny 198.51.100.7;', 'a.test': OFFICE },
  { '*.test': OFFICE, 'a.b.test': OFFICE },
  { 'a.test': '# listen 81;' },
])('accepts %j', (files) => {
  expect(findIncludeFault(new Map(Object.entries(files)))).toBeUndefined();
});

it('finds rules in the files that an include file includes, and rejects a cycle', () => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-faults-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'office.inc'), OFFICE);
  writeFileSync(join(directory, 'loop'), `include ${directory}/loo*;`);
  expect(findIncludeFault(new Map([['global', `server { include ${directory}/loop; }`]]))).toContain('form a cycle');
  writeFileSync(join(directory, '.hidden.acl'), OFFICE);
  const shared = `include /missing/*; include "${directory}/office.inc";`;
  for (const files of [
    { 'all-hosts': shared, 'a.test': OFFICE },
    { '*.test': OFFICE, 'a.test': `include ${directory}/*.inc;` },
    { '*.test': OFFICE, 'a.test': `include ${directory}/.*.acl;` },
  ] as Record<string, string>[])
    expect(findIncludeFault(new Map(Object.entries(files)))).toContain('would override "deny" in a.test.conf');
});

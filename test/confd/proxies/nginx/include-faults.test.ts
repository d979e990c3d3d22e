import { expect, it } from 'vitest';
import { findIncludeFault } from '../../../../confd/proxies/nginx/include-faults.ts';

const OFFICE = 'allow 192.0.2.0/24; deny all;';

it.each([
  [{ 'a.test': 'listen 81;' }, '"listen" is set by Roster'],
  [{ 'all-hosts': 'server_name b.test;' }, '"server_name" is set by Roster'],
  [{ 'all-hosts': OFFICE, 'a.test': OFFICE }, '"allow" in all-hosts.conf would override "deny" in a.test.conf'],
  [{ 'all-hosts': OFFICE, '*.test': OFFICE }, '"allow" in all-hosts.conf would override "deny" in *.test.conf'],
  [{ '*.test': OFFICE, 'a.test': 'deny all;' }, '"allow" in *.test.conf would override "deny" in a.test.conf'],
])('rejects %j', (files, message) => {
  expect(findIncludeFault(new Map(Object.entries(files)))).toContain(message);
});

it.each([
  { global: 'server { listen 81; server_name b.test; }' },
  { 'all-hosts': OFFICE },
  { 'all-hosts': 'deny 198.51.100.7;', 'a.test': OFFICE },
  { '*.test': OFFICE, 'a.b.test': OFFICE },
  { 'a.test': '# listen 81;' },
])('accepts %j', (files) => {
  expect(findIncludeFault(new Map(Object.entries(files)))).toBeUndefined();
});

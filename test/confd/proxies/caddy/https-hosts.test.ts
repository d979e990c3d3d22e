import { expect, it } from 'vitest';
import { matchReservedHosts } from '../../../../confd/proxies/caddy/https-hosts.ts';

it('keeps Caddy from ordering certificates for reserved top-level domains', () => {
  const isReserved = matchReservedHosts([], '/nonexistent/Caddyfile');
  const reserved = ['shop.test', 'a.corp.example', 'a.invalid'];
  expect([...reserved, 'test.shop.com', 'shop.contest', 'shop.localhost'].filter(isReserved)).toEqual(reserved);
});

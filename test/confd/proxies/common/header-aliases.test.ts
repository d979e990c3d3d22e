import { expect, it } from 'vitest';
import { listRequestHeaders as listCaddyHeaders } from '../../../../confd/proxies/caddy/request-headers.ts';
import { listAliases, planAliasRemoval } from '../../../../confd/proxies/common/header-aliases.ts';
import { listRequestHeaders as listHaproxyHeaders } from '../../../../confd/proxies/haproxy/request-headers.ts';

it('lists every other spelling', () => {
  expect(listAliases(['X-Real-IP', 'Host'], ['-', '_'])).toEqual(['x-real_ip', 'x_real-ip', 'x_real_ip']);
  expect(listAliases(['Auth_User'], ['-', '_', '.'])).toEqual(['auth-user', 'auth.user', 'auth_user']);
});

it('keeps an essential header whose alias a file sets', () => {
  expect(listAliases(['CONTENT_TYPE', 'CDN_Loop'], ['-', '_'])).toEqual(['cdn_loop', 'content_type']);
});

it('removes every underscore and dot past its limit', () => {
  const plan = (count: number) =>
    planAliasRemoval([''], () => ['Auth_User', ...Array.from({ length: count }, (_, n) => `X-${n}`)]);
  expect(plan(400)).toEqual({ names: expect.arrayContaining(['x_399', 'x.399']), isBlanket: false });
  expect(plan(512)).toEqual({ names: ['auth-user'], isBlanket: true });
});

it("finds HAProxy's request headers", () => {
  const text = `http-request set-header "Remote-User" %[var(txn.user)] if { src 10.0.0.0/8 }
    # http-request del-header Commented-Out
    http-request  del-header X-Role -m str
    http-request replace-value X-Groups a b
    http-response set-header X-Frame-Options DENY
    option forwardfor except 127.0.0.1 header X-Client
    option originalto`;
  expect(listHaproxyHeaders(text)).toEqual(['Remote-User', 'X-Role', 'X-Groups', 'X-Client', 'X-Original-To']);
});

it("finds Caddy's request headers", () => {
  const text = `request_header -Remote-User
    request_header @staff +X-Role staff
    request_header * "X-Team" a
    header X-Frame-Options DENY
    forward_auth 127.0.0.1:9091 {
      header_up X-Token 1
      copy_headers Remote-Email Remote-Name>X-Name # Comment
      copy_headers {
        Remote-Groups
      }
    }`;
  expect(listCaddyHeaders(text).join(' ')).toBe(
    'Remote-User X-Role X-Team X-Token Remote-Email Remote-Name X-Name Remote-Groups',
  );
});

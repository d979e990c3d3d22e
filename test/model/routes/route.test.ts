import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { isForbiddenAddress } from '../../../lib/net/forbidden-address.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { canonicalizeAddress, classifyAddress } from '../../../model/routes/address-class.ts';
import { declareRoutes } from '../../../model/routes/declaration.ts';
import { parseDomains } from '../../../model/routes/policy.ts';
import {
  formatRoute,
  formatRouteKey,
  type InvalidRoute,
  parseDeclaredRoutes,
  parseRoute,
  type Route,
} from '../../../model/routes/route.ts';
import { formatUpstreamName, listServers, repeatByWeight } from '../../../model/routes/upstream.ts';
import { hostileRoute, validRoute } from '../../support/route-arbitraries.ts';
import { scaleRuns } from '../../support/tier.ts';

const parse = (text: string) => parseRoute(text) as Route;

describe('the grammar', () => {
  it.each([
    ['Shop.Example.com.', 'shop.example.com'],
    ['shop.example.com/', 'shop.example.com'],
    ['shop.example.com:strip', 'shop.example.com'],
    ['*.example.com/Api/v1.0/:strip', '*.example.com/Api/v1.0:strip'],
    ['/.well-known', '/.well-known'],
    ['/', '/'],
    [
      'a.com/x:use=b:timeout=1h30m:sticky:strip:use=a:https:grpc:use=b',
      'a.com/x:strip:grpc:https:sticky:timeout=90m:use=a:use=b',
    ],
    ['db:timeout=90s:timeout=1m', 'db:timeout=90s'],
  ])('reads %s as %s', (text, canonical) => {
    expect(formatRoute(parse(text))).toBe(canonical);
  });

  it.each([
    ['', 'expected HOST'],
    ['https://a.com', 'remove the scheme'],
    ['a.com:8080/x', 'remove the port'],
    ['a.com/x:trim', 'unknown option'],
    ['a.com:Sticky', 'unknown option'],
    ['a.com:', 'unknown option'],
    ['a.com:use', 'name of one snippet'],
    ['a.com:use=../global', 'name of one snippet'],
    ['a.com:timeout=600', '1s to 277h'],
    ['a.com:timeout=0s', '1s to 277h'],
    [`a.com${':use=a'.repeat(70)}`, 'longer than 400'],
    ['"a.com"', 'remove the quotes'],
    ["'a.com/x:strip'", 'remove the quotes'],
    ['a.com b.com', 'separate routes with commas'],
    ['a.com/x:strip;b.com', 'separate routes with commas'],
    ['a.com/x y', 'cannot contain spaces'],
    ['[::1]', 'IPv6'],
    ['[::1]:80/x', 'IPv6'],
    ['2001:db8::1', 'IPv6'],
    ['a.*.com', '*.DOMAIN'],
    ['*', '*.DOMAIN'],
    ['\u212a.com', 'Punycode'],
    ['a..com', 'each label'],
    ['a.com\n', 'each label'],
    ['a.com/x/*', 'remove the "*"'],
    ['a.com//x', 'empty'],
    ['a.com/x/../y', '".." segment'],
    ['a.com/x%2fy', 'only letters'],
    [`a.com/${'x'.repeat(128)}`, 'longer than 128'],
    [`${'a.'.repeat(126)}aa`, 'longer than 253'],
  ])('explains why %j is invalid', (text, reason) => {
    expect(parseRoute(text)).toEqual({ reason: expect.stringContaining(reason) });
  });

  it('accepts only text that needs no quoting, and reads its own output', async () => {
    await fc.assert(
      fc.property(fc.oneof(validRoute, hostileRoute), (text) => {
        const route = parseRoute(text);
        if (route instanceof InvalidRecord) return;
        expect(formatRouteKey(route)).toMatch(/^(?:\*\.)?[\w./~-]+$|^tcp:\d+$/);
        expect(parseRoute(formatRoute(route))).toEqual(route);
      }),
      { numRuns: scaleRuns(5_000) },
    );
  });

  it.each([
    ['a.com/x:ues=sso', 'a.com/x:invalid'],
    ['a.com/x : use = sso', 'a.com/x:invalid'],
    ['a.com/x:use=sso"', 'a.com/x:invalid'],
    [`a.com/x${':use=a'.repeat(70)}`, 'a.com/x:invalid'],
    ['a.com/x:use=headers, office', 'a.com/x:invalid'],
    ['a.com/x:use=headers,use=office', 'a.com/x:invalid'],
    ['a.com/x:use=headers:sticky,Office:grpc', 'a.com/x:invalid'],
    ['a.com/x,:use=office', 'a.com/x:invalid'],
    ['a.com/x,use=office', 'a.com/x:invalid'],
    ['a.com/x/*:strip:use=sso', 'a.com/x:invalid'],
    ['a.com/x/*:strip', undefined],
    ['a.com:8080/x:use=sso', undefined],
    ['https://a.com/x:use=sso', undefined],
    ['a.com/x y', undefined],
  ])('keeps the requests for %j away from other routes as %j', (text, expected) => {
    const [{ placeholder }] = parseDeclaredRoutes(declareRoutes([text]).routes).invalid as [InvalidRoute];
    expect(placeholder && formatRoute(placeholder)).toBe(expected);
  });

  it.each(['a.com:use=a,b.com:use=a', 'wiki:use=a,git:use=a', 'a.com:use=a,localhost', 'a.com:sticky,git'])(
    'splits %s',
    (text) => {
      expect(declareRoutes([text]).routes).toEqual(text.split(','));
    },
  );

  it.each([' ', 'a.', ':', ',a'])('does not stall on a megabyte of %j', (filler) => {
    const text = `a.com/x:use=a,b.${filler.repeat(500_000)}x,y`;
    expect(declareRoutes([text]).routes![0]).toBe('a.com/x:use=a');
    expect(parseDeclaredRoutes([`b.${filler.repeat(500_000)}_`]).routes).toEqual([]);
  });

  it('skips open routes rather than protected ones', () => {
    const texts = [...Array.from({ length: 70 }, (_, index) => `/${index}`), '/admin:use=sso'];
    expect(parseDeclaredRoutes(declareRoutes(texts).routes).routes.map(formatRoute)).toContain('/admin:use=sso');
  });

  it('skips the routes beyond the limit with one explanation', () => {
    const { routes, invalid } = parseDeclaredRoutes(Array.from({ length: 70 }, (_, index) => `/${index}`));
    expect(routes).toHaveLength(64);
    expect(invalid).toEqual([{ text: '/64', reason: expect.stringContaining('limited to 64 routes') }]);
  });
});

describe('domain assignments', () => {
  it('accumulate, and continue after a comma', () => {
    expect(parseDomains(['A.com=shop', 'api', '*=', 'a.com.=blog'])).toEqual({
      'a.com': ['shop', 'api', 'blog'],
      '*': [],
    });
  });

  it.each([['a.com'], ['*.a.com=shop'], ['=shop'], ['a.com/x=shop'], ['a.com=shop b.com=blog'], ['a.com=shop;api']])(
    'reject %s',
    (item) => {
      expect(parseDomains([item])).toBeInstanceOf(InvalidRecord);
    },
  );
});

describe('upstream addresses', () => {
  it.each([
    ['routable', '10.0.0.1 169.253.0.1 223.0.0.1 fd00::1 fe8::1 ff::1 ::ffff:10.0.0.1'],
    ['loopback', '127.0.0.1 127.9.9.9 ::1 0:0:0:0:0:0:0:1 ::ffff:127.0.0.1 ::FFFF:7F00:1 ::127.0.0.1'],
    [
      'reserved',
      '169.254.169.254 ::ffff:a9fe:a9fe 64:ff9b::169.254.0.1 FE80::1 febf::1 fd00:ec2:0::0254 100.100.100.200',
    ],
    ['reserved', '0.0.0.0 :: ::ffff:0.0.0.0 224.0.0.1 255.255.255.255 ff02::1'],
  ])('are %s: %s', (kind, addresses) => {
    for (const ip of addresses.split(' ')) expect.soft(classifyAddress(ip), ip).toBe(kind);
  });

  it('are reserved wherever health checks may not connect', () => {
    const addresses = ['169.254.1.1', 'fe80::1', 'fd00:ec2::254', '168.63.129.16', '100.100.100.200', '192.0.0.192'];
    expect(addresses.filter(isForbiddenAddress).map(classifyAddress)).toEqual(addresses.map(() => 'reserved'));
  });

  it('are written in canonical form', () => {
    expect(canonicalizeAddress('1:2:3:4:5:6:7::')).toBe('1:2:3:4:5:6:7:0');
  });
});

describe('upstreams', () => {
  const toServers = (...weights: number[]) =>
    listServers(
      weights.map((weight, id) => ({
        id: `${id}`,
        ip: '::A',
        port: id + 1,
        protocol: 'tcp',
        state: 'up',
        weight,
        created: 1,
      })),
    );

  it('have distinct names, even if case is ignored', () => {
    const pieces = ['', '/', '/a', '/A', 'a', '_', '~', '5f', '41', '.', '-'];
    const paths = pieces.flatMap((a) => pieces.flatMap((b) => pieces.flatMap((c) => pieces.map((d) => a + b + c + d))));
    const texts = ['', 'a', '*.a', 'any', 'wildcard.a'].flatMap((host) => paths.map((path) => host + path));
    const routes = texts.map(parseRoute).filter((route): route is Route => !(route instanceof InvalidRecord));
    const names = new Set(routes.map((route) => formatUpstreamName(route).toLowerCase()));
    expect(names.size).toBe(new Set(routes.map(formatRouteKey)).size);
    expect([...names].filter((name) => !/^[\w.-]+$/.test(name))).toEqual([]);
  });

  it('scale weights into the range that every proxy accepts', () => {
    expect(toServers(3, 1).map(({ weight }) => weight)).toEqual([3, 1]);
    expect(toServers(Number.MAX_SAFE_INTEGER, 2 ** 52, 1).map(({ weight }) => weight)).toEqual([256, 128, 1]);
  });

  it('repeat endpoints as few times as the weights allow', () => {
    expect(repeatByWeight(toServers(200, 100))).toEqual(['[::a]:1', '[::a]:1', '[::a]:2']);
    expect(repeatByWeight(toServers(256, 255, 1)).length).toBeLessThan(110);
    expect(repeatByWeight([])).toEqual([]);
  });
});

it.each([
  ['tcp:5432', 'tcp:5432'],
  ['tcp:0', 'a port from 1 to 65535'],
  ['tcp:65536', 'a port from 1 to 65535'],
  ['tcp:5432/db', 'a port from 1 to 65535'],
  ['tcp:5432:sticky', 'takes no options'],
  ['tcp://:5432', 'write a TCP route as tcp:PORT'],
  ['tcp:sticky', 'tcp:sticky'],
  ['WWW.example.com/a:redirect=Example.com.', 'www.example.com/a:redirect=example.com'],
  ['www.example.com:redirect=https://example.com', 'without a scheme'],
  ['www.example.com:redirect=example.com/a', 'without a scheme or a path'],
  ['www.example.com:redirect=*.example.com', 'takes one host'],
  ['www.example.com:redirect', 'takes one host'],
  ['www.example.com:redirect=example.com:use=office', 'no other options'],
  ['example.com/a:redirect=example.com', 'two different hosts'],
  ['/a:redirect=example.com', 'two different hosts'],
])('reads %s as a TCP route or a redirect, or says why not', (text, expected) => {
  const route = parseRoute(text);
  expect(route instanceof InvalidRecord ? route.reason : formatRoute(route)).toContain(expected);
});

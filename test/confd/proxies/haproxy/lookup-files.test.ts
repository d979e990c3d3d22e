import { existsSync, mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { formatCertificateList, writeLookupFile } from '../../../../confd/proxies/haproxy/lookup-files.ts';

it('keeps the recent tables and the one in use, and removes the others', () => {
  const directory = mkdtempSync(join(tmpdir(), 'roster-tables-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const dest = join(directory, 'haproxy.cfg');
  const list = writeLookupFile(dest, 'list', 'list');
  const paths = Array.from({ length: 30 }, (_, version) => {
    const path = writeLookupFile(dest, `${version}`, 'map');
    utimesSync(path, version, version);
    if (version === 0) writeFileSync(dest, `use_backend ${path}`);
    return path;
  });
  expect(paths.filter(existsSync)).toEqual([paths[0], ...paths.slice(-11)]);
  expect(readdirSync(dirname(list))).toHaveLength(13);
});

it('lists each certificate for its chosen names, in lines that HAProxy can read', () => {
  const many = Array.from({ length: 120 }, (_, at) => [`h${at}.test`, '/copies/many.pem'] as const);
  const lines = formatCertificateList(new Map([['*.a.test', '/copies/one.pem'], ...many])).split('\n');
  expect(lines[0]).toBe('one.pem *.a.test');
  expect(lines.slice(1, -1).map((line) => line.split(' ').length - 1)).toEqual([50, 50, 20]);
});

it("excludes the hosts with their own certificate from a wildcard, within HAProxy's limits for a line", () => {
  const format = (hosts: string[]) =>
    formatCertificateList(new Map([['*.a.test', 'w.pem'], ...hosts.map((host) => [host, 'x.pem'] as const)])).split(
      '\n',
    )[0]!;
  expect(format(['x.a.test', 'y.x.a.test', 'a.test'])).toBe('w.pem *.a.test !x.a.test');
  const list = (label: string) => Array.from({ length: 3_000 }, (_, at) => `${label}${at}.a.test`);
  expect(format(list('h')).split(' ').length).toBeLessThan(2_048);
  expect(format(list('h'.repeat(59))).length).toBeLessThan(65_535);
});

it('offers HTTP/2 only to the hosts with a grpc route', () => {
  const choices = new Map([
    ['*.a.test', '/copies/w.pem'],
    ['b.test', '/copies/x.pem'],
    ['c.test', '/copies/x.pem'],
  ]);
  const sites = [
    { host: 'rpc.a.test', certificate: '/copies/w.pem' },
    { host: 'b.test', certificate: '/copies/x.pem' },
    { host: 'plain.test', certificate: '' },
  ];
  expect(formatCertificateList(choices, sites).split('\n')).toEqual([
    'w.pem *.a.test !rpc.a.test',
    'x.pem [alpn h2,http/1.1] b.test',
    'x.pem c.test',
    'w.pem [alpn h2,http/1.1] rpc.a.test',
    '',
  ]);
});

import { linkSync, mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { createServer } from 'node:net';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { Hono } from 'hono';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Monitor } from '../../../confd/cli/monitor.ts';
import { parseListenAddress } from '../../../lib/http/address.ts';
import type { Listener } from '../../../lib/http/listener.ts';
import { serveApp } from '../../../registrator/serve/http/listen.ts';

const listeners: [string, (address: string, allowedHosts?: string[]) => Promise<Listener>][] = [
  [
    'agent',
    (address, allowedHosts = []) => {
      const app = new Hono().get('/health', (context) => context.text('ok'));
      return serveApp(app, parseListenAddress(address)!, { allowedHosts });
    },
  ],
  ['renderer', (address, allowedHosts) => new Monitor().listen(address, allowedHosts)],
];

function fetchStatus(port: number, headers: Record<string, string>): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request({ host: '127.0.0.1', port, path: '/health', headers }, (response) => {
      response.resume();
      resolve(response.statusCode);
    })
      .on('error', reject)
      .end();
  });
}

describe.each(listeners)('the %s HTTP listener', (_name, open) => {
  it('accepts IP addresses and local or allowed hostnames, and rejects cross-site requests', async () => {
    const { port, close } = await open('127.0.0.1:0', ['Probe.Example.', '.fleet.example']);
    const localAddress = `127.0.0.1:${port}`;
    try {
      const hosts = {
        [localAddress]: 200,
        '[::1]:80': 200,
        localhost: 200,
        [hostname()]: 200,
        'web.internal:80': 200,
        'web.local.': 200,
        'probe.example:9090': 200,
        'PROBE.example': 200,
        'web1.fleet.example': 200,
        'page.example': 403,
        'fleet.example': 403,
        'otherfleet.example': 403,
        'x.probe.example:80': 403,
      };
      const statuses = Object.keys(hosts).map(async (host) => [host, await fetchStatus(port, { host })]);
      expect(Object.fromEntries(await Promise.all(statuses))).toEqual(hosts);
      expect(await fetchStatus(port, { host: localAddress, origin: `http://${localAddress}` })).toBe(200);
      expect(await fetchStatus(port, { host: localAddress, origin: 'http://page.example' })).toBe(403);
      expect(await fetchStatus(port, { origin: 'null' })).toBe(403);
      for (const site of ['cross-site', 'same-site']) {
        expect(await fetchStatus(port, { 'sec-fetch-site': site, 'sec-fetch-dest': 'script' })).toBe(403);
        expect(await fetchStatus(port, { 'sec-fetch-site': site, 'sec-fetch-dest': 'document' })).toBe(200);
      }
    } finally {
      await close();
    }
  });

  it('replaces the socket of a killed process, but not one that is in use', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'listener-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const path = join(directory, 'stale.sock');
    const previous = createServer();
    await new Promise<void>((resolve) => previous.listen(join(directory, 'a.sock'), resolve));
    // The hard link outlives the close, like the socket left by a killed process.
    linkSync(join(directory, 'a.sock'), path);
    await expect(open(path)).rejects.toThrow(`another process is already listening on ${path}`);
    await new Promise((resolve) => previous.close(resolve));
    const listener = await open(path);
    expect(listener.port).toBe(0);
    await listener.close();
  });
});

it.each([
  ['8500', { host: '127.0.0.1', port: 8500 }],
  [':8500', { host: '127.0.0.1', port: 8500 }],
  ['[::1]:8500', { host: '::1', port: 8500 }],
  ['http://web:8500/', { host: 'web', port: 8500 }],
  ['/run/a.sock', { path: '/run/a.sock' }],
  ['./a.sock', { path: './a.sock' }],
  ['unix:///run/a.sock', { path: '/run/a.sock' }],
  ['web', undefined],
  ['web:65536', undefined],
  ['http://web', undefined],
])('parses the listen address %s', (text, address) => {
  expect(parseListenAddress(text)).toEqual(address);
});

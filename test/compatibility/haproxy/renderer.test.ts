import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { Agent, createServer, get, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, it } from 'vitest';
import { RendererFixture } from '../../confd/renderer-fixture.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';

const SERVER_COUNT = 40;
const FLIPS = 60;

/** Reads the HAProxy example from docs/load-balancing.md. */
function readExample(language: string): string {
  const page = readFileSync(new URL('../../../docs/load-balancing.md', import.meta.url), 'utf8');
  const rest = page.slice(page.indexOf('## HAProxy\n'));
  return new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'ms').exec(rest)![1]!;
}

function listen(name: string): Promise<Server> {
  const server = createServer((_request, response) => void response.end(name));
  return new Promise((resolve) => void server.listen(0, '127.0.0.1', () => resolve(server)));
}

describe('HAProxy', () => {
  const fixture = new RendererFixture();

  it('applies endpoint changes without a reload or a failed request', async (context) => {
    const { haproxy } = requirePeers(context, 'haproxy');
    const port = await freePort();
    const socket = fixture.outPath('admin.sock');
    const config = fixture.outPath('haproxy.cfg');
    const localize = (text: string) =>
      text
        .replaceAll('/run/haproxy/admin.sock', socket)
        .replaceAll('/etc/haproxy/haproxy.cfg', config)
        .replace('"haproxy -c', `"${haproxy} -c`)
        .replace('blue.web', 'web')
        .replace('bind :80', `bind 127.0.0.1:${port}`)
        .replace(
          '"systemctl reload haproxy"',
          `"${haproxy} -D -f ${config} -p ${fixture.outPath('pid')} -sf $(cat ${fixture.outPath('pid')} 2>/dev/null) && echo r >> ${fixture.outPath('log')}"`,
        );
    const servers = await Promise.all(Array.from({ length: SERVER_COUNT }, (_, i) => listen(`s${i}`)));
    const address = (i: number) => `127.0.0.1:${(servers[i]!.address() as AddressInfo).port}`;
    const agent = new Agent({ keepAlive: true, maxSockets: 8 });
    const request = () =>
      new Promise<string>((resolve) => {
        get({ host: '127.0.0.1', port, agent }, (response) => {
          let body = '';
          response.on('data', (chunk: Buffer) => {
            body += chunk.toString();
          });
          response.on('end', () => resolve(response.statusCode === 200 ? body : `status ${response.statusCode}`));
        }).on('error', (error) => resolve(error.message));
      });
    const put = (i: number) => fixture.put({ [`/services/web/s${i}`]: address(i) });
    try {
      await fixture.writeTemplate('haproxy.tmpl', localize(readExample('go')));
      await fixture.writeResource('haproxy', localize(readExample('toml')));
      for (let i = 0; i < SERVER_COUNT / 2; i++) await put(i);
      // HAProxy does not allow spaces in server names.
      await fixture.put({ '/services/web/my shop': address(SERVER_COUNT - 1) });
      const renderer = fixture.start();
      await expect.poll(() => fixture.readLines('log')).toEqual(['r']);
      await expect.poll(request).toMatch(/^s\d+$/);

      let isLoadRunning = true;
      const responses: string[] = [];
      const load = Promise.all(
        Array.from({ length: 8 }, async () => {
          while (isLoadRunning) responses.push(await request());
        }),
      );
      // Each round adds one server and removes another.
      for (let flip = 0; flip < FLIPS; flip++) {
        await put((flip + SERVER_COUNT / 2) % SERVER_COUNT);
        await fixture.client.delete(`/services/web/s${flip % SERVER_COUNT}`);
      }
      const last = Array.from({ length: SERVER_COUNT / 2 }, (_, i) => `s${(FLIPS + i) % SERVER_COUNT}`).sort();
      const sampleServers = async () => {
        const found = new Set<string>();
        for (let i = 0; i < SERVER_COUNT * 2; i++) found.add(await request());
        return [...found].sort();
      };
      await expect.poll(sampleServers).toEqual(last);
      await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
      isLoadRunning = false;
      await load;
      expect(responses.filter((response) => !/^s\d+$/.test(response))).toEqual([]);
      expect(fixture.readLines('log')).toEqual(['r']);

      // Any other configuration change requires a reload.
      await fixture.writeTemplate(
        'haproxy.tmpl',
        localize(readExample('go')).replace('timeout client 30s', 'timeout client 31s'),
      );
      await expect.poll(() => fixture.readLines('log')).toEqual(['r', 'r']);
    } finally {
      agent.destroy();
      for (const server of servers) server.close();
      // Otherwise a reload that is still being confirmed would fail, and its rollback would start HAProxy again.
      await fixture.stop();
      for (const pid of fixture.readLines('pid'))
        execFileSync('/bin/sh', ['-c', `kill ${pid} || true`], { stdio: 'ignore' });
    }
  });
});

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import { Authority, hasOpenssl } from '../../server/transport/tls/authority.ts';
import { freePort } from '../../support/ports.ts';
import { Workshop } from '../workshop.ts';

describe('a service is reloaded', () => {
  const shop = new Workshop();
  const resource = async (more: string) => {
    await shop.put({ '/app/a': '1' });
    await shop.template('x', '{{getv "/app/a"}}');
    await shop.resource('x', `[template]\nsrc = "x"\ndest = "OUT/x"\nkeys = ["/app"]\n${more}`);
  };

  it('by signaling the process in a PID file', async () => {
    const script = 'trap "cat OUT/x >> OUT/log; echo >> OUT/log" USR1; touch OUT/ready; while :; do sleep 0.05; done';
    const service = spawn('/bin/sh', ['-c', script.replaceAll('OUT', shop.out(''))]);
    try {
      await expect.poll(() => shop.read('ready')).toBe('');
      await writeFile(shop.out('pid'), `${service.pid}\n`);
      await resource('reload_pid_file = "OUT/pid"\nreload_signal = "usr1"');
      const renderer = shop.start();
      await expect.poll(() => shop.lines('log')).toEqual(['1']);
      await writeFile(shop.out('pid'), '0\n');
      await shop.put({ '/app/a': '2' });
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('does not contain a valid process ID');
      await rm(shop.out('pid'));
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('does not exist; start the service');
      await writeFile(shop.out('pid'), `${service.pid}\n`);
      await expect.poll(() => shop.lines('log')).toEqual(['1', '2']);
    } finally {
      service.kill('SIGKILL');
    }
  });

  it('by an HTTP request', async () => {
    const calls: string[] = [];
    let status = 500;
    const server = createServer((request, response) => {
      calls.push(`${request.method} ${request.url}`);
      response.writeHead(status).end('not now');
    });
    const port = await freePort();
    await once(server.listen(port, '127.0.0.1'), 'listening');
    try {
      await resource(`reload_url = "http://127.0.0.1:${port}/-/reload?token=secret"`);
      const renderer = shop.start();
      const address = `POST http://127.0.0.1:${port}/-/reload?...`;
      await expect.poll(() => renderer.status()[0]?.error?.message).toBe(`${address}: status 500: not now`);
      status = 204;
      await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
      expect(new Set(calls)).toEqual(new Set(['POST /-/reload?token=secret']));
    } finally {
      server.close();
    }
  });

  it.skipIf(!hasOpenssl)(
    'by signaling a container through a Docker daemon that requires client certificates',
    async () => {
      const authority = new Authority('engine');
      const [server, own] = [authority.issue('server'), authority.issue('confd')];
      const calls: string[] = [];
      const engine = createTlsServer(
        { ca: authority.cert, cert: server.cert, key: server.key, requestCert: true, rejectUnauthorized: true },
        (request, response) => {
          calls.push(`${request.method} ${request.url}`);
          response.writeHead(204).end();
        },
      );
      await once(engine.listen(0, '127.0.0.1'), 'listening');
      for (const [name, text] of Object.entries({ ca: authority.cert, cert: own.cert, key: own.key })) {
        await writeFile(shop.out(`${name}.pem`), text);
      }
      vi.stubEnv('DOCKER_HOST', `tcp://127.0.0.1:${(engine.address() as AddressInfo).port}`);
      vi.stubEnv('DOCKER_TLS_VERIFY', '1');
      vi.stubEnv('DOCKER_CERT_PATH', shop.out('nowhere'));
      try {
        await resource('reload_container = "proxy"\nreload_signal = "USR1"');
        const renderer = shop.start();
        await expect.poll(() => renderer.status()[0]?.error?.message).toMatch(/ENOENT.*nowhere/);
        vi.stubEnv('DOCKER_CERT_PATH', shop.out(''));
        await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
        expect(calls).toEqual(['POST /containers/proxy/kill?signal=SIGUSR1']);
      } finally {
        vi.unstubAllEnvs();
        engine.close();
        authority.remove();
      }
    },
  );

  it('as a child process that starts once its files exist, is signaled on changes, and is restarted when it exits', async () => {
    const script =
      'trap "cat OUT/x >> OUT/log; echo >> OUT/log" HUP; echo start >> OUT/log; while ! rm OUT/end; do sleep 0.05; done 2> /dev/null';
    await shop.template('child.sh', script);
    await resource(`exec_cmd = ["/bin/sh", "-c", '${script}']\nreload_signal = "HUP"`);
    expect(await shop.renderer().once(new AbortController().signal)).toBe(0);
    expect(shop.lines('log')).toEqual([]);
    shop.start();
    await expect.poll(() => shop.lines('log')).toEqual(['start']);
    await shop.put({ '/app/a': '2' });
    await expect.poll(() => shop.lines('log')).toEqual(['start', '2']);
    await writeFile(shop.out('end'), '');
    await expect.poll(() => shop.lines('log')).toEqual(['start', '2', 'start']);
    await shop.stop();
    // The files are up to date, but the child process still has to start.
    shop.start();
    await expect.poll(() => shop.lines('log')).toEqual(['start', '2', 'start', 'start']);
  });
});

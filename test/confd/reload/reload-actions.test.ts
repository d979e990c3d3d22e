import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { describe, expect, it, vi } from 'vitest';
import { hasOpenssl, TestCa } from '../../server/transport/tls/certificate-authority.ts';
import { freePort } from '../../support/ports.ts';
import { RendererFixture } from '../renderer-fixture.ts';

describe('a service is reloaded', () => {
  const fixture = new RendererFixture();
  const defineResource = async (extraFields: string) => {
    await fixture.put({ '/app/a': '1' });
    await fixture.writeTemplate('x', '{{getv "/app/a"}}');
    await fixture.writeResource('x', `[template]\nsrc = "x"\ndest = "OUT/x"\nkeys = ["/app"]\n${extraFields}`);
  };

  it('by signaling the process in a PID file', async () => {
    const script = 'trap "cat OUT/x >> OUT/log; echo >> OUT/log" USR1; touch OUT/ready; while :; do sleep 0.05; done';
    const service = spawn('/bin/sh', ['-c', script.replaceAll('OUT', fixture.outPath(''))]);
    try {
      await expect.poll(() => fixture.read('ready')).toBe('');
      await writeFile(fixture.outPath('pid'), `${service.pid}\n`);
      await defineResource('reload_pid_file = "OUT/pid"\nreload_signal = "usr1"');
      const renderer = fixture.start();
      await expect.poll(() => fixture.readLines('log')).toEqual(['1']);
      await writeFile(fixture.outPath('pid'), '0\n');
      await fixture.put({ '/app/a': '2' });
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('does not contain a valid process ID');
      await rm(fixture.outPath('pid'));
      await expect.poll(() => renderer.status()[0]?.error?.message).toContain('does not exist; start the service');
      await writeFile(fixture.outPath('pid'), `${service.pid}\n`);
      await expect.poll(() => fixture.readLines('log')).toEqual(['1', '2']);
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
      await defineResource(`reload_url = "http://127.0.0.1:${port}/-/reload?token=secret"`);
      const renderer = fixture.start();
      const address = `POST http://127.0.0.1:${port}/-/reload?...`;
      await expect
        .poll(() => renderer.status()[0]?.error?.message)
        .toBe(`${address}: status 500: not now; the previous files do not work either`);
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
      const ca = new TestCa('engine');
      const [server, client] = [ca.issue('server'), ca.issue('confd')];
      const calls: string[] = [];
      const engine = createTlsServer(
        { ca: ca.cert, cert: server.cert, key: server.key, requestCert: true, rejectUnauthorized: true },
        (request, response) => {
          calls.push(`${request.method} ${request.url}`);
          response.writeHead(204).end();
        },
      );
      await once(engine.listen(0, '127.0.0.1'), 'listening');
      for (const [name, text] of Object.entries({ ca: ca.cert, cert: client.cert, key: client.key })) {
        await writeFile(fixture.outPath(`${name}.pem`), text);
      }
      vi.stubEnv('DOCKER_HOST', `tcp://127.0.0.1:${(engine.address() as AddressInfo).port}`);
      vi.stubEnv('DOCKER_TLS_VERIFY', '1');
      vi.stubEnv('DOCKER_CERT_PATH', fixture.outPath('nowhere'));
      try {
        await defineResource('reload_container = "proxy"\nreload_signal = "USR1"');
        const renderer = fixture.start();
        // The rollback must fail too. If it found the certificates, the new file would count as rejected.
        await expect.poll(() => renderer.status()[0]?.error?.message).toMatch(/ENOENT.*nowhere.*do not work either/);
        vi.stubEnv('DOCKER_CERT_PATH', fixture.outPath(''));
        await expect.poll(() => renderer.status()[0]?.state).toBe('in sync');
        expect(calls).toEqual(['POST /containers/proxy/kill?signal=SIGUSR1']);
      } finally {
        vi.unstubAllEnvs();
        engine.close();
        ca.remove();
      }
    },
  );

  it('as a child process whose crash loop fails its files', async () => {
    await defineResource('exec_cmd = "exit 3"');
    const renderer = fixture.start();
    await expect
      .poll(() => renderer.status()[0])
      .toMatchObject({ state: 'failed', error: { message: 'exec_cmd exited: exit status 3' } });
  });

  it('as a child process that starts once its files exist, is signaled on changes, and is restarted when it exits', async () => {
    const script =
      'trap "cat OUT/x >> OUT/log; echo >> OUT/log" HUP; echo start >> OUT/log; while ! rm OUT/end; do sleep 0.05; done 2> /dev/null';
    await fixture.writeTemplate('child.sh', script);
    await defineResource(`exec_cmd = ["/bin/sh", "-c", '${script}']\nreload_signal = "HUP"`);
    expect(await fixture.createRenderer().once(new AbortController().signal)).toBe(0);
    expect(fixture.readLines('log')).toEqual([]);
    fixture.start();
    await expect.poll(() => fixture.readLines('log')).toEqual(['start']);
    await fixture.put({ '/app/a': '2' });
    await expect.poll(() => fixture.readLines('log')).toEqual(['start', '2']);
    await writeFile(fixture.outPath('end'), '');
    await expect.poll(() => fixture.readLines('log')).toEqual(['start', '2', 'start']);
    await fixture.stop();
    // The files are up to date, but the child process still has to start.
    fixture.start();
    await expect.poll(() => fixture.readLines('log')).toEqual(['start', '2', 'start', 'start']);
  });
});

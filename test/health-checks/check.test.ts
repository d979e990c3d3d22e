import { createServer as createHttpServer } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import { type AddressInfo, createServer, type Server } from 'node:net';
import * as grpc from '@grpc/grpc-js';
import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import { CHECK_DEFAULTS, type Check, CheckWarning, HealthTracker } from '../../health-checks/check.ts';
import { type CheckDefinition, makeCheck } from '../../health-checks/definition.ts';
import { Heartbeats } from '../../health-checks/heartbeats.ts';
import { createGuardedResolver } from '../../health-checks/resolver.ts';
import { RunningCheck } from '../../health-checks/running-check.ts';
import { parseStatuses } from '../../health-checks/statuses.ts';
import { isForbiddenAddress } from '../../lib/net/forbidden-address.ts';
import { eventually } from '../registrator/wait.ts';
import { pem } from '../server/member/peer/certificates.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

function listen(server: Server, port = 0): Promise<number> {
  servers.push(server);
  return new Promise((resolve) => {
    server.listen(port, '127.0.0.1', () => resolve((server.address() as AddressInfo).port));
  });
}

const context = { resolve: createGuardedResolver(), heartbeats: new Heartbeats() };
const createCheck = (definition: CheckDefinition, port = 80, ip = '127.0.0.1'): Check =>
  makeCheck(definition, { name: 'web', id: 'a', ip, port }, context);
const runProbe = (definition: CheckDefinition, port = 80, timeoutMs = 5_000): Promise<void> =>
  createCheck(definition, port).probe.run(timeoutMs);

describe('HealthTracker', () => {
  it('agrees with a simple model of rise and fall', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 4 }),
        fc.integer({ min: 1, max: 4 }),
        fc.array(fc.boolean(), { maxLength: 60 }),
        (rise, fall, results) => {
          const verdict = new HealthTracker({ rise, fall, initiallyUp: false });
          let up = false;
          for (let i = 0; i < results.length; i++) {
            const needed = up ? fall : rise;
            const lastFew = results.slice(Math.max(0, i + 1 - needed), i + 1);
            if (lastFew.length === needed && lastFew.every((result) => result !== up)) up = !up;
            verdict.record(results[i]!);
            expect(verdict.health === 'up').toBe(up);
          }
        },
      ),
    );
  });

  it('reports a service as starting until enough consecutive checks pass or fail', () => {
    const verdict = new HealthTracker({ rise: 2, fall: 2, initiallyUp: false });
    const states = [false, true, false, false, true, true].map((passed) => {
      verdict.record(passed);
      return verdict.health;
    });
    expect(states).toEqual(['starting', 'starting', 'starting', 'failing', 'failing', 'up']);
  });
});

describe('probes', () => {
  it('TCP: passes while the port accepts connections', async () => {
    const server = createServer();
    const port = await listen(server);
    await runProbe({ tcp: true }, port);
    await runProbe({ tcp: `127.0.0.1:${port}` });
    await new Promise((resolve) => server.close(resolve));
    await expect(runProbe({ tcp: true }, port)).rejects.toThrow(/ECONNREFUSED/);
  });

  it('TCP: closes the connection without a reset, even if the server sends a greeting first', async () => {
    const closeReasons: string[] = [];
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      socket.write('220 hello\r\n'.repeat(1_000));
      socket.resume();
      socket.on('error', (error) => closeReasons.push(error.message));
      socket.on('end', () => {
        closeReasons.push('end');
        socket.end();
      });
    });
    const port = await listen(server);
    for (let i = 0; i < 5; i++) await runProbe({ tcp: true }, port);
    await eventually('five goodbyes', () => closeReasons.length === 5);
    expect(new Set(closeReasons)).toEqual(new Set(['end']));
  });

  it('HTTP: passes on 2xx and 3xx, fails on other statuses or a timeout, and sends the configured method and headers', async () => {
    const seen: string[] = [];
    const server = createHttpServer((request, response) => {
      seen.push(`${request.method} ${request.headers['x-check']}`);
      const status = Number(request.url!.slice(1));
      if (status > 0) response.writeHead(status, status === 302 ? { location: '/500' } : {}).end('x'.repeat(100_000));
    });
    const port = await listen(server);
    await runProbe({ http: '/200', method: 'HEAD', headers: { 'x-check': 'yes' } }, port);
    await runProbe({ http: `http://localhost:${port}/302` });
    await expect(runProbe({ http: '/404' }, port)).rejects.toThrow('status 404');
    const accept_status = parseStatuses('204, 400-404');
    await runProbe({ http: '/404', accept_status }, port);
    await expect(runProbe({ http: '/200', accept_status }, port)).rejects.toThrow('status 200');
    await expect(runProbe({ http: '/0' }, port, 50)).rejects.toThrow('no response within 50 ms');
    expect(seen[0]).toBe('HEAD yes');
    server.closeAllConnections();
  });

  it('HTTP in Consul mode: passes on 2xx only, warns on 429, and follows redirects to allowed addresses', async () => {
    const seen: string[] = [];
    const server = createHttpServer((request, response) => {
      const [, status = '', ...rest] = request.url!.split('/');
      seen.push(`${request.method} ${request.url} ${request.headers.authorization}`);
      const location = rest.join('/').replace(/^(?!http)/, '/');
      response.writeHead(Number(status), status.startsWith('3') ? { location } : {}).end();
    });
    const port = await listen(server);
    const http = (path: string, overrides: CheckDefinition = {}) => {
      const headers = { authorization: 'secret' };
      return runProbe({ http: `http://127.0.0.1:${port}${path}`, consul: true, headers, ...overrides }, port, 5_000);
    };
    await http('/302/307/200', { method: 'POST' });
    await http(`/301/http://localhost:${port}/200`);
    expect(seen.splice(0)).toEqual([
      'POST /302/307/200 secret',
      'GET /307/200 secret',
      'GET /200 secret',
      `GET /301/http://localhost:${port}/200 secret`,
      'GET /200 undefined',
    ]);
    await expect(http('/429')).rejects.toThrow(CheckWarning);
    await expect(http('/302/500')).rejects.toThrow('status 500');
    await expect(http('/302/200', { disable_redirects: true })).rejects.toThrow('status 302');
    await http('/302/500', { accept_status: parseStatuses('302') });
    await expect(http(`/${'302/'.repeat(11)}200`)).rejects.toThrow('more than 10 redirects');
    server.closeAllConnections();
  });

  it('HTTP in Consul mode: does not follow a redirect to a forbidden address', async () => {
    let forbidden = 0;
    const forbiddenPort = await listen(createServer(() => forbidden++));
    const location = `http://localhost:${forbiddenPort}/`;
    const port = await listen(createHttpServer((_request, response) => response.writeHead(302, { location }).end()));
    const resolve = async (host: string) => {
      if (host === 'localhost') throw new Error('forbidden');
      return [host];
    };
    const target = { name: 'web', id: 'a', ip: '127.0.0.1', port };
    const { probe } = makeCheck({ http: '/', consul: true }, target, { ...context, resolve });
    await expect(probe.run(5_000)).rejects.toThrow('forbidden');
    expect(forbidden).toBe(0);
  });

  it('TLS: sends the configured server name', async () => {
    const names: unknown[] = [];
    const server = createHttpsServer(pem.member, (_request, response) => response.end());
    server.on('secureConnection', ({ servername }) => void names.push(servername));
    const port = await listen(server);
    const tlsOptions = { tls: true, tls_skip_verify: true, tls_server_name: 'web.internal' };
    await runProbe({ http: '/', ...tlsOptions }, port);
    await runProbe({ tcp: true, ...tlsOptions }, port);
    await expect.poll(() => names).toEqual(['web.internal', 'web.internal']);
    await expect(runProbe({ http: '/', tls: true, tls_server_name: 'web.internal' }, port)).rejects.toThrow();
    server.closeAllConnections();
  });

  it('gRPC: passes while the server reports that it is serving', async () => {
    const statuses: Record<string, number> = { '': 1, ill: 2 };
    const server = new grpc.Server();
    const identity = (bytes: Buffer): Buffer => bytes;
    const method = {
      path: '/grpc.health.v1.Health/Check',
      requestStream: false,
      responseStream: false,
      requestSerialize: identity,
      requestDeserialize: identity,
      responseSerialize: identity,
      responseDeserialize: identity,
    };
    server.addService(
      { check: method },
      {
        check: (call: { request: Buffer }, respond: grpc.sendUnaryData<Buffer>) =>
          respond(null, Buffer.from([8, statuses[call.request.subarray(2).toString()] ?? 3])),
      },
    );
    const port = await new Promise<number>((resolve, reject) => {
      server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (error, bound) => {
        if (error) reject(error);
        else resolve(bound);
      });
    });
    try {
      await runProbe({ grpc: true }, port);
      await expect(runProbe({ grpc: 'ill' }, port)).rejects.toThrow('the gRPC health status is not SERVING');
    } finally {
      server.forceShutdown();
    }
    await expect(runProbe({ grpc: true }, port)).rejects.toThrow();
  });

  it('command in Consul mode: treats exit status 1 as a warning and keeps the service healthy', async () => {
    const command = ['sh', '-c', 'echo nearly full; exit 1'] as const;
    await expect(runProbe({ command })).rejects.not.toThrow(CheckWarning);
    await expect(runProbe({ command, consul: true })).rejects.toThrow(new CheckWarning('status 1: nearly full'));
    await expect(runProbe({ command: ['sh', '-c', 'exit 2'], consul: true })).rejects.not.toThrow(CheckWarning);
    const running = new RunningCheck(createCheck({ command, consul: true, grace: 0 }), () => {});
    await running.initialResult;
    expect([running.health, running.reason]).toEqual(['up', '']);
    running.close();
  });

  it('command: passes on exit status 0, and reports the output on failure', async () => {
    await runProbe({ command: ['true'] });
    await expect(runProbe({ command: ['sh', '-c', 'echo no database; exit 3'] })).rejects.toThrow(
      'status 3: no database',
    );
    await expect(runProbe({ command: ['sh', '-c', 'sleep 60'] }, 80, 50)).rejects.toThrow(
      'the command timed out after 50 ms',
    );
    const orphanScript = 'setsid sleep 2 & exit 0';
    await expect(runProbe({ command: ['sh', '-c', orphanScript] }, 80, 50)).rejects.toThrow(
      'the command timed out after 50 ms',
    );
    await expect(runProbe({ command: ['no-such-command'] })).rejects.toThrow(/ENOENT/);
  });

  it('heartbeat: an initial status allows time for the first heartbeat', async () => {
    await runProbe({ ttl: 60_000, initial: 'up' });
    await expect(runProbe({ ttl: -1, initial: 'up' })).rejects.toThrow('no heartbeat for -1 ms');
  });

  it('heartbeat: passes while heartbeats arrive within the TTL', async () => {
    await expect(runProbe({ ttl: 60_000 })).rejects.toThrow('no heartbeat yet');
    context.heartbeats.recordHeartbeat('web/a');
    await runProbe({ ttl: 60_000 });
    await expect(runProbe({ ttl: -1 })).rejects.toThrow('no heartbeat for -1 ms');
    context.heartbeats.recordHeartbeat('web/a', 'disk full');
    await expect(runProbe({ ttl: 60_000 })).rejects.toThrow('disk full');
  });

  it.each([
    ['169.254.10.10', true],
    ['fe80::1%eth0', true],
    ['::ffff:169.254.10.10', true],
    ['fd00:ec2::254', true],
    ['10.0.0.1', false],
    ['127.0.0.1', false],
    ['2001:db8::1', false],
  ])('%s is forbidden by default: %s', (address, forbidden) => {
    expect(isForbiddenAddress(address)).toBe(forbidden);
  });

  it('rejects a forbidden address before connecting', async () => {
    let connections = 0;
    const port = await listen(createServer(() => connections++));
    const strict = { ...context, resolve: createGuardedResolver((address) => address === '127.0.0.1') };
    for (const definition of [
      { tcp: true },
      { http: '/' },
      { http: `http://localhost:${port}/` },
      { grpc: true },
    ] as const) {
      const { probe } = makeCheck(definition, { name: 'web', id: 'a', ip: '127.0.0.1', port }, strict);
      await expect(probe.run(5_000)).rejects.toThrow(/--allow-link-local-checks/);
    }
    expect(connections).toBe(0);
  });

  it('tries every allowed address that a hostname resolves to', async () => {
    const port = await listen(createHttpServer((_, response) => response.end()));
    const runAt = (addresses: string[], definition: CheckDefinition, forbidden = '') => {
      const resolve = createGuardedResolver(
        (address) => address === forbidden,
        async () => addresses,
      );
      return makeCheck(definition, { name: 'web', id: 'a', ip: 'web.test', port }, { ...context, resolve }).probe.run(
        5_000,
      );
    };
    for (const definition of [{ tcp: true }, { http: '/' }] as const) {
      await runAt(['::1', '127.0.0.1'], definition);
      await runAt(['127.0.0.2', '127.0.0.1'], definition);
      await expect(runAt(['127.0.0.2', '127.0.0.3'], definition)).rejects.toThrow(/127\.0\.0\.2.*; .*127\.0\.0\.3/);
      await expect(runAt(['127.0.0.2', '127.0.0.1'], definition, '127.0.0.1')).rejects.toThrow(
        /ECONNREFUSED 127\.0\.0\.2/,
      );
    }
    await expect(runAt(['127.0.0.2', '127.0.0.3'], { grpc: true })).rejects.toThrow(/refused.*; .*refused/i);
  });

  it('each probe describes its target', () => {
    const describeProbe = (definition: CheckDefinition): string => createCheck(definition, 80, 'fd00::1').probe.text;
    expect(describeProbe({ tcp: true })).toBe('tcp fd00::1:80');
    expect(describeProbe({ tcp: '[::1]:81' })).toBe('tcp ::1:81');
    expect(describeProbe({ tcp: 'db.local:82', tls: true })).toBe('tls db.local:82');
    expect(describeProbe({ http: '/up' })).toBe('GET http://[fd00::1]:80/up');
    expect(describeProbe({ http: '/up', tls: true })).toBe('GET https://[fd00::1]:80/up');
    expect(describeProbe({ http: 'https://x/up', tls_skip_verify: true })).toBe(
      'GET https://x/up (certificate not verified)',
    );
    const options = { tls_server_name: 'web', accept_status: parseStatuses('200-204,404') };
    expect(describeProbe({ http: 'https://x/up', ...options })).toBe('GET https://x/up as web for status 200-204,404');
  });
});

describe('RunningCheck', () => {
  it('applies a heartbeat immediately instead of at the next interval', async () => {
    const heartbeats = new Heartbeats();
    const check = { ...CHECK_DEFAULTS, intervalMs: 3_600_000, fall: 1, probe: heartbeats.probe('web', 3_600_000) };
    const seen: string[] = [];
    const running = new RunningCheck(check, () => seen.push(running.health));
    try {
      heartbeats.recordHeartbeat('web');
      await eventually('up', () => running.health === 'up');
      heartbeats.recordHeartbeat('web', 'disk full');
      await eventually('failing', () => running.health === 'failing');
      expect({ seen, reason: running.reason }).toEqual({ seen: ['up', 'failing'], reason: 'disk full' });
    } finally {
      running.close();
    }
  });

  const fastTiming = { interval: 10, rise: 2, fall: 2 };

  it('tracks a server that stops and restarts', async () => {
    let server = createServer();
    const port = await listen(server);
    const states: string[] = [];
    const running = new RunningCheck(createCheck({ tcp: true, ...fastTiming }, port), () =>
      states.push(running.health),
    );
    await running.initialResult;
    expect(states).toEqual(['up']);
    await new Promise((resolve) => server.close(resolve));
    await eventually('failing', () => states.length === 2);
    server = createServer();
    await listen(server, port);
    await eventually('up again', () => states.length === 3);
    running.close();
    expect(states).toEqual(['up', 'failing', 'up']);
  });

  it('resolves `decided` after enough failures or on close', async () => {
    const failing = new RunningCheck(createCheck({ command: ['false'], ...fastTiming }), () => {});
    await failing.initialResult;
    expect(failing.health).not.toBe('up');
    failing.close();
    const closed = new RunningCheck(createCheck({ command: ['false'], ...fastTiming }), () => {});
    closed.close();
    await closed.initialResult;
  });

  it('never misses a heartbeat that arrives during a probe', async () => {
    const running = new RunningCheck(createCheck({ ttl: 60_000, interval: 3_600_000, fall: 1 }), () => {});
    const states = [];
    for (const failure of ['', 'disk full', '']) {
      context.heartbeats.recordHeartbeat('web/a', failure);
      await new Promise(setImmediate);
      states.push(running.health);
    }
    running.close();
    expect(states).toEqual(['up', 'failing', 'up']);
  });

  it('ignores failures within the grace period', async () => {
    let probes = 0;
    const probe = { text: 'never', run: async () => Promise.reject(new Error(`probe ${++probes}`)) };
    const graceful = new RunningCheck({ ...CHECK_DEFAULTS, probe, intervalMs: 5, graceMs: 3_600_000 }, () => {});
    await eventually('five failures', () => probes >= 5);
    expect(graceful.health).toBe('starting');
    graceful.close();
  });
});

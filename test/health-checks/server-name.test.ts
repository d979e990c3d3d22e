import { once } from 'node:events';
import { createSecureServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import tls from 'node:tls';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type CheckDefinition, makeCheck } from '../../health-checks/definition.ts';
import { Heartbeats } from '../../health-checks/heartbeats.ts';
import { hasOpenssl, TestCa } from '../server/transport/tls/certificate-authority.ts';

/** A gRPC frame with `status: SERVING`. */
const SERVING_FRAME = Buffer.from([0, 0, 0, 0, 2, 8, 1]);

describe.skipIf(!hasOpenssl)('an IP address as tls_server_name', () => {
  let ca: TestCa;
  beforeAll(() => {
    ca = new TestCa('checks');
  });
  afterAll(() => ca.remove());

  it.for<[string, CheckDefinition]>([
    ['TCP', { tcp: true }],
    ['HTTP', { http: '/' }],
    ['gRPC', { grpc: true }],
  ])('%s: is verified in the certificate, and is not sent as SNI', async ([, definition]) => {
    // Checks use the system's CAs.
    const { createSecureContext } = tls;
    const spy = vi
      .spyOn(tls, 'createSecureContext')
      .mockImplementation((options) => createSecureContext({ ...options, ca: ca.cert }));
    onTestFinished(() => spy.mockRestore());
    const sentNames: string[] = [];
    const server = createSecureServer(
      {
        ...ca.issue('web', { altNames: 'DNS:web.internal,IP:127.0.0.1,IP:10.0.0.7,IP:fd00::7' }),
        allowHTTP1: true,
        SNICallback(name, done) {
          sentNames.push(name);
          done(null);
        },
      },
      (request, response) => {
        if (request.httpVersionMajor === 1) return void response.end();
        response.writeHead(200, { 'content-type': 'application/grpc' }).addTrailers({ 'grpc-status': '0' });
        response.end(SERVING_FRAME);
      },
    );
    onTestFinished(() => void server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const context = { resolve: async () => ['127.0.0.1'], heartbeats: new Heartbeats() };

    for (const ip of ['127.0.0.1', 'web.internal']) {
      const target = { name: 'web', id: 'a', ip, port };
      const run = (options: CheckDefinition): Promise<void> =>
        makeCheck({ ...definition, tls: true, ...options }, target, context).probe.run(30_000);
      await run({ tls_server_name: '10.0.0.7' });
      await run({ tls_server_name: 'fd00::7' });
      await expect(run({ tls_server_name: '10.0.0.8' })).rejects.toThrow("10.0.0.8 is not in the cert's list");
      await run({ tls_server_name: '10.0.0.8', tls_skip_verify: true });
    }
    expect(sentNames).toEqual([]);
  });
});

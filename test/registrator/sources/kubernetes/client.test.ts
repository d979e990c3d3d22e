import { once } from 'node:events';
import { chmodSync } from 'node:fs';
import type { RequestListener } from 'node:http';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { stringify } from 'yaml';
import { runRegistrator } from '../../../../registrator/cli/cli.ts';
import { API_LIMITS, ApiClient } from '../../../../registrator/sources/kubernetes/api/client.ts';
import { KubeCredentials } from '../../../../registrator/sources/kubernetes/api/credentials.ts';
import { findAccess } from '../../../../registrator/sources/kubernetes/api/kubeconfig.ts';
import { hasOpenssl, TestCa, TlsDirectory } from '../../../server/transport/tls/certificate-authority.ts';
import { startFaultProxy } from '../../../support/fault-proxy.ts';

const { signal } = new AbortController();
const base64 = (text: string): string => Buffer.from(text).toString('base64');

describe.skipIf(!hasOpenssl)('the Kubernetes client', () => {
  let ca: TestCa;
  let directory: TlsDirectory;
  let server: Server;
  let endpoint: string;
  let respond: RequestListener;

  beforeAll(async () => {
    ca = new TestCa('kubernetes');
    directory = new TlsDirectory();
    directory.write('ca.crt', ca.cert);
    const tls = { ...ca.issue('api', { altNames: 'IP:127.0.0.1,IP:10.96.0.1' }), ca: ca.cert };
    server = createServer({ ...tls, requestCert: true, rejectUnauthorized: false }, (...call) => respond(...call));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  beforeEach(() => {
    respond = ({ headers, socket }, response) => {
      const user = headers.authorization ?? (socket as TLSSocket).getPeerCertificate().subject?.CN ?? 'anonymous';
      response.writeHead(user === 'Bearer expired' ? 401 : 200).end(JSON.stringify(user));
    };
  });
  afterAll(() => {
    server.close().closeAllConnections();
    ca.remove();
    directory.remove();
  });

  /** Writes a kubeconfig with a BOM and CRLF line endings, as a Windows editor would. */
  function writeConfig(user: object, cluster: object = {}): string {
    const text = stringify({
      'current-context': 'c',
      contexts: [{ name: 'c', context: { cluster: 'k', user: 'u' } }],
      clusters: [
        { name: 'k', cluster: { server: `https://${endpoint}`, 'certificate-authority': 'ca.crt', ...cluster } },
      ],
      users: [{ name: 'u', user }],
    });
    return directory.write('config', `\ufeff${text.replaceAll('\n', '\r\n')}`);
  }

  function connect(user: object = {}, cluster: object = {}, limits: Partial<typeof API_LIMITS> = {}) {
    const credentials = new KubeCredentials({ kubeconfig: writeConfig(user, cluster), env: {} });
    const client = new ApiClient(credentials, { ...API_LIMITS, connectMs: 60_000, ...limits });
    onTestFinished(() => client.close());
    return {
      get: () => client.get('/api', {}, signal),
      async watch() {
        const events = [];
        for await (const event of client.watch('/api', '1', signal)) events.push(event);
        return events;
      },
    };
  }

  it('uses rotated tokens and certificates', async () => {
    const byToken = connect({ tokenFile: 'token' });
    const byCertificate = connect({ 'client-certificate': 'crt', 'client-key': 'key' });
    for (const name of ['first', 'second']) {
      const { cert, key } = ca.issue(name);
      for (const [file, text] of Object.entries({ crt: cert, key, token: `${name}\r\n` })) directory.write(file, text);
      expect([await byToken.get(), await byCertificate.get()]).toEqual([`Bearer ${name}`, name]);
    }
  });

  it('reloads inline credentials after they are rejected', async () => {
    const client = connect({ token: 'expired' });
    const { cert, key } = ca.issue('inline');
    const cluster = { 'certificate-authority': '', 'certificate-authority-data': base64(ca.cert) };
    writeConfig({ 'client-certificate-data': base64(cert), 'client-key-data': base64(key) }, cluster);
    await expect(client.get()).rejects.toMatchObject({ status: 401 });
    expect(await client.get()).toBe('inline');
  });

  it('reruns an exec plugin only when its token has expired, and reports plugin errors', async () => {
    const script = `#!/bin/sh\n[ "$1" ] || { echo log in first >&2; exit 3; }\nprintf '{"status":{"token":"%s","expirationTimestamp":"%s"}}' "$WHO$$" "$1"`;
    chmodSync(directory.write('plugin', script), 0o700);
    const plugin = (args: string[] | null) =>
      connect({ exec: { apiVersion: 'v1', command: './plugin', args, env: [{ name: 'WHO', value: 'me' }] } });
    const [longLived, expiring] = [plugin(['2999-01-01T00:00:00Z']), plugin(['2000-01-01T00:00:00Z'])];
    expect(await longLived.get()).toMatch(/^Bearer me\d+$/);
    expect(await longLived.get()).toBe(await longLived.get());
    expect(await expiring.get()).not.toBe(await expiring.get());
    const missing = connect({ exec: { apiVersion: 'v1', command: './missing', installHint: 'Install it first.' } });
    await expect(missing.get()).rejects.toThrow('failed (ENOENT): Install it first.');
    await expect(plugin(null).get()).rejects.toThrow('failed (3): log in first');
  });

  it('verifies the server certificate, and preserves the path in the server URL', async () => {
    await expect(connect({}, { 'certificate-authority': null }).get()).rejects.toThrow('certificate');
    await expect(connect({}, { 'tls-server-name': 'other' }).get()).rejects.toThrow('does not match');
    respond = ({ url }, response) => void response.end(JSON.stringify(url));
    const cluster = {
      server: `https://${endpoint}/k8s/c-1/`,
      'certificate-authority': null,
      'insecure-skip-tls-verify': true,
    };
    expect(await connect({}, cluster).get()).toBe('/k8s/c-1/api');
  });

  it('verifies an IP address in tls-server-name without sending SNI', async () => {
    respond = ({ socket }, response) => void response.end(JSON.stringify((socket as TLSSocket).servername));
    for (const server of [`https://${endpoint}`, `https://${endpoint.replace('127.0.0.1', 'localhost')}`]) {
      const get = (name: string) => connect({}, { server, 'tls-server-name': name }).get();
      expect(await get('10.96.0.1')).toBe(false);
      await expect(get('10.96.0.2')).rejects.toThrow("10.96.0.2 is not in the cert's list");
    }
  });

  it('merges the KUBECONFIG files, and rejects unsupported or invalid settings', () => {
    const first = directory.write(
      'first',
      'current-context: d\ncontexts: [{name: d, context: {cluster: k}}]\nusers: null',
    );
    const env = { KUBECONFIG: `${first}:${directory.path}/missing:${writeConfig({ token: 't' })}` };
    expect(findAccess({ env }).token).toBeUndefined();
    expect(findAccess({ env, context: 'c' }).token).toEqual({ text: 't' });
    expect(() => findAccess({ env, context: 'x' })).toThrow('context "x" not found');
    expect(() => connect({ as: 'viewer' })).toThrow('"as" is not supported');
    expect(() => connect({ token: [] })).toThrow('users.0.user.token');
    expect(() => connect({}, { server: 'host' })).toThrow('must be a URL');
  });

  it('fails on oversized, truncated and stalled responses', async () => {
    const event = { type: 'ADDED', object: 'é'.repeat(50_000) };
    respond = (_request, response) => void response.end(`${JSON.stringify(event)}\n`.repeat(2));
    expect(await connect({}, {}, { eventChars: 51_000 }).watch()).toEqual([event, event]);
    await expect(connect({}, {}, { eventChars: 50_000 }).watch()).rejects.toThrow('an event exceeds');
    await expect(connect({}, {}, { bodyChars: 50_000 }).get()).rejects.toThrow('the response exceeds');
    respond = (_request, response) => void response.end('{"type":');
    await expect(connect().watch()).rejects.toThrow('ended within an event');
    respond = (_request, response) => response.flushHeaders();
    await expect(connect({}, {}, { watchSilenceMs: 50 }).watch()).rejects.toThrow('timed out');
    const proxy = Object.assign(await startFaultProxy(endpoint), { silent: true });
    onTestFinished(() => proxy.close());
    const cluster = { server: `https://${proxy.endpoint}` };
    await expect(connect({}, cluster, { connectMs: 50, requestSilenceMs: 600_000 }).get()).rejects.toThrow('timed out');
  });

  it.each([
    ['--kubernetes --files .', 'cannot be used with'],
    ['--kubernetes --max-withdrawn 50%', 'cannot be used with'],
    ['--kubernetes --docker unix:///none', 'run a second agent'],
    ['--kubernetes --kubernetes-cluster a:b', 'Expected up to 63'],
    ['--no-docker --kubeconfig x', 'require --kubernetes'],
    ['--kubernetes --no-docker', 'no kubeconfig found'],
  ])('rejects the flags %s', async (flags, message) => {
    const errors: string[] = [];
    const context = { env: { HOME: directory.path }, writeError: (text: string) => void errors.push(text) };
    expect(await runRegistrator(flags.split(' '), context)).toBe(2);
    expect(errors.join('')).toContain(message);
  });
});

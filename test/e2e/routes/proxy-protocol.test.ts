/** A load balancer behind HAProxy in TCP mode. Each party has its own loopback address. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { Agent } from 'node:https';
import { connect } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { TestCa } from '../../server/transport/tls/certificate-authority.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { Balancer, eventually } from './balancer.ts';
import { isBefore, selectBuilds } from './builds.ts';

const [BALANCER, FRONT, OFFICE, OUTSIDER] = ['127.0.0.2', '127.0.0.3', '127.0.0.4', '127.0.0.5'];
const ALLOW_LISTS = {
  haproxy: `http-request deny unless { src ${OFFICE} }`,
  nginx: `allow ${OFFICE}; deny all;`,
  caddy: `@outside not client_ip ${OFFICE}\nrespond @outside 403`,
};

/** The oldest nginx is built without the geo module. */
const builds = selectBuilds(['haproxy', 'nginx', 'caddy-newest']).filter(
  ([name, each]) => name !== 'nginx-oldest' && !isBefore(each, 'caddy', '2.8'),
);

describe.each(builds)('%s', (peer, { proxy, program }) => {
  it('shows the client to an allow list, and believes no other peer', async (context) => {
    const { haproxy } = requirePeers(context, peer, 'haproxy', 'openssl');
    const [balancer, authority] = [new Balancer(proxy, program), new TestCa('edge')];
    await balancer.open();
    context.onTestFinished(() => balancer.close().finally(() => authority.remove()));
    const { cert, key } = authority.issue('site', { altNames: 'DNS:admin.localhost' });
    await writeFile(join(balancer.certificateDir, 'site.pem'), cert + key);
    await balancer.writeInclude('snippets/office', ALLOW_LISTS[proxy]);
    await balancer.register('admin/1', ['admin.localhost:use=office']);
    const [plain, secure, tcp] = [await freePort(), await freePort(), await freePort()];
    await balancer.register('db/1', [`tcp:${tcp}`]);
    await balancer.start([
      `--confdir=${balancer.confDir}`,
      `--certificate-dir=${balancer.certificateDir}`,
      `--proxy-protocol-from=${FRONT},127.0.0.1`,
      `--allow-tcp-ports=${tcp}`,
    ]);
    await eventually(async () => (await balancer.readReport())!.routing!.unserved).toEqual([]);

    const forward = (from: number, to: number, header: string) =>
      `listen port${from}\n bind 127.0.0.1:${from}\n server roster ${BALANCER}:${to} source ${FRONT} ${header}\n`;
    const config = join(balancer.directory, 'front.cfg');
    const timeouts = ['connect', 'client', 'server'].map((name) => ` timeout ${name} 1m\n`).join('');
    const ports =
      forward(plain, balancer.httpPort, 'send-proxy') + forward(secure, balancer.httpsPort, 'send-proxy-v2');
    await writeFile(config, `defaults\n mode tcp\n${timeouts}${ports}`);
    const front = spawn(haproxy, ['-db', '-f', config], { stdio: 'ignore' });
    context.onTestFinished(async () => {
      if (front.kill()) await once(front, 'exit');
    });

    const fetch = (localAddress: string, options = {}) =>
      balancer.fetch('admin.localhost', '/', {
        port: plain,
        localAddress,
        headers: { 'x-forwarded-for': OFFICE },
        ...options,
      });
    await eventually(() => fetch(OFFICE)).toMatchObject({
      headers: { 'x-real-ip': OFFICE, 'x-forwarded-proto': 'http' },
    });
    expect(await fetch(OUTSIDER)).toEqual({ status: 403 });
    // In HAProxy before 3.0, the second request takes a second pass.
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    context.onTestFinished(() => agent.destroy());
    for (const method of ['GET', 'POST'])
      expect(await fetch(OFFICE, { port: secure, ca: authority.cert, agent, method })).toMatchObject({
        headers: { 'x-forwarded-for': OFFICE, 'x-forwarded-proto': 'https' },
      });

    const claimOffice = async (localAddress: string, port: number): Promise<string> => {
      const socket = connect({ host: BALANCER, port, localAddress });
      const header = `PROXY TCP4 ${OFFICE} ${BALANCER} 1234 80\r\n`;
      socket.write(`${header}GET / HTTP/1.1\r\nHost: admin.localhost\r\nConnection: close\r\n\r\n`);
      return (await socket.toArray().catch(() => [])).join('').slice(9, 12);
    };
    expect(await claimOffice(FRONT, balancer.httpPort)).toBe('200');
    expect(await claimOffice(OUTSIDER, balancer.httpPort)).toMatch(/^40[03]$/);
    // The instance would answer 400 if it received the header.
    if (proxy !== 'caddy') expect(await claimOffice(FRONT, tcp)).toBe('200');
  });
});

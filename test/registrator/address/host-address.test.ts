import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, type TestContext } from 'vitest';
import { readDefaultRoutes } from '../../../client/registration/default-routes.ts';
import { requirePeers } from '../../support/peers.ts';

/** Prints the address that the agent selects. Runs in a network namespace that the test configures with `ip`. */
const PRINT_ADDRESS_SCRIPT = `
  const { hostAddresses } = await import('${new URL('../../../dist/registrator/address/host.js', import.meta.url)}');
  const { selectHostIp } = await import('${new URL('../../../dist/registrator/address/rules.js', import.meta.url)}');
  console.log(selectHostIp([{ kind: 'host' }], { hosts: hostAddresses(), labels: {}, allowLoopback: false }));`;

function runInNamespace(context: TestContext, commands: string, program = PRINT_ADDRESS_SCRIPT): string {
  const { ip } = requirePeers(context, 'ip');
  if (process.getuid?.() !== 0) context.skip('needs root for a network namespace');
  const lines = commands.trim().split('\n');
  const script = `set -e; ip() { ${ip} "$@"; }\n${lines.join('\n')}\nexec "$0" --input-type=module -e "$1"`;
  const cwd = fileURLToPath(new URL('../../..', import.meta.url));
  return execFileSync('unshare', ['-n', 'sh', '-c', script, process.execPath, program], {
    cwd,
    encoding: 'utf8',
    timeout: 60_000,
  }).trim();
}

const buildLinkCommands = (name: string, address: string): string =>
  `ip link add ${name} type bridge; ip link set ${name} up; ip addr add ${address} dev ${name} ${address.includes(':') ? 'nodad' : ''}`;

describe('host address', () => {
  it('is an IPv6 address if the host is reachable only over IPv6', (context) => {
    const commands = `
${buildLinkCommands('docker0', '172.17.0.1/16')}
${buildLinkCommands('eth0', '2001:db8::7/64')}
ip -6 route add default via 2001:db8::1 dev eth0`;
    expect(runInNamespace(context, commands)).toBe('2001:db8::7');
  });

  it('comes from the interface with the default route, regardless of its name or order', (context) => {
    const commands = `
${buildLinkCommands('corp-vpn', '10.8.0.2/24')}
${buildLinkCommands('br-lan', '192.0.2.7/24')}
${buildLinkCommands('wlan0', '192.0.3.7/24')}
ip route add default via 192.0.3.1 metric 600
ip route add default via 192.0.2.1 metric 100`;
    expect(runInNamespace(context, commands)).toBe('192.0.2.7');
  });

  it('is updated in file and API services when it changes, unless they set their own address', (context) => {
    const { ip } = requirePeers(context, 'ip');
    const files = mkdtempSync(join(tmpdir(), 'roster-address-'));
    context.onTestFinished(() => rmSync(files, { recursive: true }));
    writeFileSync(join(files, 'a.json'), '[{"name":"file","port":1},{"name":"fixed","port":2,"ip":"192.0.2.7"}]');
    writeFileSync(join(files, 'b.hcl'), 'service { name = "hcl", port = 3 }');
    const load = (path: string): string => `await import('${new URL(`../../../dist/${path}.js`, import.meta.url)}')`;
    const program = `
      const { execSync } = await import('node:child_process');
      const { gatherServices } = ${load('registrator/agent/service-collector')};
      const { createApiSources } = ${load('registrator/sources/api/sources')};
      const { silentLogger } = ${load('lib/log/log')};
      const api = createApiSources(undefined, false);
      let onChange = () => {};
      const agent = gatherServices({ hostname: 'h1', files: '${files}', api }, silentLogger, () => onChange());
      await agent.ready;
      await api.registrations.register('api', { name: 'api', port: 4, check: { ttl: '1h' } });
      api.registrations.report('api/h1:api:4', 'passing', '');
      execSync('${ip} addr flush dev eth0; ${ip} addr add 192.0.2.8/24 dev eth0');
      const list = () => [...agent.state.services().values()].map(({ name, ip, state }) => [name, ip, state].join(' '));
      await new Promise((resolve) => {
        onChange = () => list().filter((line) => line.endsWith('.8 up')).length >= 3 && resolve();
      });
      console.log(list().sort().join());
      await agent.close();`;
    const commands = `${buildLinkCommands('eth0', '192.0.2.7/24')}\nip route add default via 192.0.2.1`;
    expect(runInNamespace(context, commands, program)).toBe(
      'api 192.0.2.8 up,file 192.0.2.8 up,fixed 192.0.2.7 up,hcl 192.0.2.8 up',
    );
  });

  it("is updated in a wrapped command's service when it changes", (context) => {
    const { ip } = requirePeers(context, 'ip');
    const load = (path: string): string => `await import('${new URL(`../../../dist/${path}.js`, import.meta.url)}')`;
    const program = `
      const { execSync } = await import('node:child_process');
      const { EventEmitter } = await import('node:events');
      const { runExec } = ${load('registrator/agent/command-agent')};
      const { parseLayout } = ${load('registrator/layouts/layouts')};
      const { silentLogger } = ${load('lib/log/log')};
      const { RedisRegistry } = ${load('registrator/write/registries/redis-registry')};
      const { default: Redis } = await import('ioredis-mock');
      const signals = new EventEmitter();
      const onChange = ({ kind, value }) => {
        console.log(kind, value);
        if (kind === 'up') execSync('${ip} addr flush dev eth0; ${ip} addr add 192.0.2.8/24 dev eth0');
        if (kind === 'moved') signals.emit('SIGTERM', 'SIGTERM');
      };
      const command = [process.execPath, '-e', 'require("net").createServer().listen(8080)'];
      const options = { command, port: 8080, name: 'web', hostname: 'h1', ttlSeconds: 15, layouts: [parseLayout('address')], onChange };
      await runExec(options, { registry: new RedisRegistry(new Redis()), log: silentLogger, signals, stdio: 'ignore' });
      process.exit();`;
    const commands = `ip link set lo up\n${buildLinkCommands('eth0', '192.0.2.7/24')}\nip route add default via 192.0.2.1`;
    expect(runInNamespace(context, commands, program)).toMatch(/^up 192.0.2.7:8080\nmoved 192.0.2.8:8080/);
  });

  it('comes from a physical interface if there is no default route', (context) => {
    const commands = `
${buildLinkCommands('wg0', '10.8.0.2/24')}
${buildLinkCommands('eth0', '192.0.2.7/24')}
ip route add unreachable default metric 4278198272`;
    expect(runInNamespace(context, commands)).toBe('192.0.2.7');
  });
});

it('finds no default routes on other operating systems', () => {
  expect(readDefaultRoutes(() => '')).toEqual([]);
});

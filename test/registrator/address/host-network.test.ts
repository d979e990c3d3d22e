import { mkdtempSync, rmSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { HostNetwork, type NetworkState } from '../../../registrator/address/host-network.ts';
import { parseAddressRules } from '../../../registrator/address/rules.ts';
import { persistAddress } from '../../../registrator/agent/state/saved-address.ts';

/** Parses a description such as `eth0=10.0.0.2,fd00::2 tun0=10.8.0.2 via tun0/4 eth0/6`. */
function parseState(text: string): NetworkState {
  if (text === 'EMFILE') throw new Error(text);
  const [links = '', routes = ''] = text.split(' via ');
  const splitFields = (part: string, separator: string) =>
    part
      .split(' ')
      .filter(Boolean)
      .map((word) => word.split(separator));
  const parseAddresses = (ips: string) =>
    ips.split(',').map((address) => ({ address, family: isIPv4(address) ? 'IPv4' : 'IPv6' }));
  return {
    interfaces: Object.fromEntries(splitFields(links, '=').map(([name, ips]) => [name, parseAddresses(ips!)])),
    routes: splitFields(routes, '/').map(([name, family]) => ({
      interface: name!,
      family: family === '6' ? 6 : 4,
      metric: 0,
    })),
  };
}

const INITIAL_STEP = ['eth0=10.0.0.2 via eth0', '10.0.0.2'];

it.each<[string, string[][]]>([
  ['follows an address change', [INITIAL_STEP, ['eth0=10.0.0.3 via eth0', '10.0.0.3']]],
  [
    'ignores a VPN',
    [
      INITIAL_STEP,
      ['tun0=10.8.0.2 eth0=10.0.0.2 via tun0', '10.0.0.2'],
      ['tun0=10.8.0.2 eth0=10.0.0.3 via tun0', '10.0.0.3'],
    ],
  ],
  [
    'is kept while it is still assigned to the host',
    [
      ['eth0=fd00::2 via eth0/6', 'fd00::2'],
      ['eth0=fd00::3,fd00::2 via eth0/6', 'fd00::2'],
    ],
  ],
  ['survives a failure to list the interfaces', [INITIAL_STEP, ['EMFILE', '10.0.0.2']]],
  [
    'does not fall back to a bridge',
    [
      INITIAL_STEP,
      ['docker0=172.17.0.1', '10.0.0.2 departed'],
      ['', '10.0.0.2 departed'],
      ['docker0=172.17.0.1 eth0=10.0.0.3', '10.0.0.3'],
    ],
  ],
  [
    'moves to another interface and back',
    [
      INITIAL_STEP,
      ['wlan0=10.1.0.2 via wlan0', '10.1.0.2'],
      ['tun0=10.8.0.2 wlan0=10.1.0.2 via tun0', '10.1.0.2'],
      ['wlan0=10.1.0.2 eth0=10.0.0.2 via wlan0', '10.0.0.2'],
    ],
  ],
  [
    'switches to better candidates as the host boots',
    [
      ['docker0=172.17.0.1', '172.17.0.1'],
      ['docker0=172.17.0.1 eth0=fd00::2 via eth0/6', 'fd00::2'],
      ['eth0=fd00::2,10.0.0.2 via eth0/4 eth0/6', '10.0.0.2'],
    ],
  ],
])("the host's address %s", (_name, steps) => {
  let state = '';
  let nowMs = 0;
  const network = new HostNetwork(
    () => parseState(state),
    () => nowMs,
  );
  const chosen = steps.map(([next]) => {
    state = next!;
    nowMs += 1_000;
    const { ip } = network.addresses()[0]!;
    return network.removedAddresses.includes(ip) ? `${ip} departed` : ip;
  });
  expect(chosen).toEqual(steps.map(([, expected]) => expected));
});

it('lists the interfaces at most once a second', () => {
  let [nowMs, listings] = [0, 0];
  const network = new HostNetwork(
    () => parseState(`eth0=10.0.0.${++listings} via eth0`),
    () => nowMs,
  );
  const addresses = [0, 0, 999, 1_000, 1_999].map((ms) => {
    nowMs = ms;
    return network.addresses()[0]!.ip;
  });
  expect(addresses).toEqual(['10.0.0.1', '10.0.0.1', '10.0.0.1', '10.0.0.2', '10.0.0.2']);
});

it('keeps the address across restarts until the host loses it or the rules change', () => {
  const stateDir = mkdtempSync(join(tmpdir(), 'roster-address-'));
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  const restart = (state: string, rules = 'host'): string => {
    const network = new HostNetwork(() => parseState(state));
    persistAddress(stateDir, parseAddressRules(rules), network);
    return network.addresses()[0]!.ip;
  };
  const both = 'eth0=10.0.0.2 eth1=10.1.0.2';
  expect(restart(both)).toBe('10.0.0.2');
  expect(restart(`${both} via eth1`)).toBe('10.1.0.2');
  expect(restart(`${both} via eth0`)).toBe('10.1.0.2');
  expect(restart('eth0=10.0.0.2 eth1=10.1.0.9,10.1.0.2 via eth0')).toBe('10.1.0.2');
  expect(restart('eth0=10.0.0.2 eth1=10.1.0.9 via eth0')).toBe('10.0.0.2');
  expect(restart(`${both} via eth1`, 'cidr:10.0.0.0/8')).toBe('10.1.0.2');
});

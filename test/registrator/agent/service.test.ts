import type { networkInterfaces } from 'node:os';
import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../../lib/log/log.ts';
import { formatEndpoint } from '../../../model/services/instance.ts';
import { formatInstanceKey, normalizePrefix } from '../../../model/services/layout.ts';
import { hostAddresses } from '../../../registrator/address/host.ts';
import { DesiredState } from '../../../registrator/agent/desired/desired.ts';
import { type AgentService, isGeneratedByHost, parseImageName } from '../../../registrator/service/service.ts';

const web: AgentService = {
  id: 'h:web:80',
  name: 'web',
  ip: '10.0.0.1',
  port: 80,
  protocol: 'tcp',
  state: 'up',
  tags: [],
  attrs: {},
  origin: 'test',
};

describe('keys and values', () => {
  it("match registrator's format", () => {
    for (const prefix of ['/services', 'services/', '/services/', 'services']) {
      expect(formatInstanceKey(normalizePrefix(prefix), web)).toBe('/services/web/h:web:80');
    }
    expect(formatInstanceKey(normalizePrefix('/'), web)).toBe('/web/h:web:80');
    expect(formatEndpoint(web)).toBe('10.0.0.1:80');
    expect(formatEndpoint({ ip: 'fd00::1', port: 80 })).toBe('[fd00::1]:80');
  });

  it.each([
    ['nginx', 'nginx'],
    ['nginx:1.27', 'nginx'],
    ['registry:5000/team/nginx:1', 'nginx'],
    ['team/nginx@sha256:0123', 'nginx'],
  ])('parseImageName() maps image %s to service name %s', (image, name) => {
    expect(parseImageName(image)).toBe(name);
  });

  it.each([
    ['h:web:80', true],
    ['h:web:80:udp', true],
    ['h2:web:80', false],
    ['h:web', false],
    ['h:web:x', false],
    ['h:a:b:80', false],
    ['h:web:80@[2001:db8::7]:8080', true],
    ['custom', false],
  ])('isGeneratedByHost() for ID %s and host h returns %s', (id, expected) => {
    expect(isGeneratedByHost(id, 'h')).toBe(expected);
  });
});

describe('hostAddresses()', () => {
  const entry = (address: string, internal = false, family = 'IPv4') => [{ address, internal, family }];
  const detect = (interfaces: Record<string, object[]>): string[] =>
    hostAddresses(interfaces as ReturnType<typeof networkInterfaces>, []).map(({ ip }) => ip);

  it('lists physical interfaces first, and IPv4 before IPv6', () => {
    expect(
      detect({
        lo: entry('127.0.0.1', true),
        docker0: entry('172.17.0.1'),
        eth0: [...entry('2001:db8::7', false, 'IPv6'), ...entry('fe80::1', false, 'IPv6'), ...entry('10.0.0.7')],
        eth1: entry('10.1.0.7'),
      }),
    ).toEqual(['10.0.0.7', '10.1.0.7', '2001:db8::7', '172.17.0.1']);
  });

  it('omits loopback and link-local addresses', () => {
    expect(detect({ docker0: entry('172.17.0.1') })).toEqual(['172.17.0.1']);
    expect(detect({ lo: entry('127.0.0.1', true), eth0: entry('fe80::1', false, 'IPv6') })).toEqual([]);
    expect(detect({ eth0: entry('169.254.3.3') })).toEqual([]);
  });
});

describe('DesiredState', () => {
  it('assigns a key claimed by two groups to the first group until that group drops it', () => {
    const errors: string[] = [];
    const log = { ...silentLogger, error: (_fields: object, message: string) => void errors.push(message) };
    let changes = 0;
    const state = new DesiredState(log, () => changes++);
    state.set('a', [web]);
    state.set('b', [{ ...web, ip: '10.0.0.2' }]);
    expect([...state.services().values()].map((service) => service.ip)).toEqual(['10.0.0.1']);
    state.services();
    expect(errors).toHaveLength(1);
    state.set('a', []);
    expect([...state.services().values()].map((service) => service.ip)).toEqual(['10.0.0.2']);
    expect(changes).toBe(3);
  });

  it('does not count an identical report as a change', () => {
    let changes = 0;
    const state = new DesiredState(silentLogger, () => changes++);
    state.set('a', []);
    state.set('a', [web]);
    state.set('a', [{ ...web }]);
    expect(changes).toBe(1);
  });
});

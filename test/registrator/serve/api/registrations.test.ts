import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Heartbeats } from '../../../../health-checks/heartbeats.ts';
import { resolveAnyAddress } from '../../../../health-checks/resolver.ts';
import { silentLogger } from '../../../../lib/log/log.ts';
import { parseConsulRegistration } from '../../../../registrator/definitions/consul/form.ts';
import { parseNativeRegistration } from '../../../../registrator/definitions/native/registration.ts';
import type { SourceContext } from '../../../../registrator/definitions/source-context.ts';
import type { AgentService } from '../../../../registrator/service/service.ts';
import { REGISTRATIONS_MAX, Registrations } from '../../../../registrator/sources/api/registrations.ts';

const context: SourceContext = {
  hostname: 'h1',
  tags: ['all'],
  ownAddress: () => '10.0.0.7',
  checks: { heartbeats: new Heartbeats(), resolve: resolveAnyAddress },
  log: silentLogger,
};

describe('registrations', () => {
  let source: Registrations;
  let groups: Map<string, readonly AgentService[]>;

  beforeEach(() => {
    groups = new Map();
    source = new Registrations({
      parsers: { api: parseNativeRegistration, consul: parseConsulRegistration },
      allowCommands: true,
    });
    source.start(
      { set: (group, services) => void groups.set(group, services), setHostChecks() {}, ready() {} },
      context,
    );
  });
  afterEach(() => source.close());

  it('are limited in number, but can still be replaced at the limit', async () => {
    for (let i = 0; i < REGISTRATIONS_MAX; i++) await source.register('api', { name: 'a', id: `${i}`, port: 1 });
    await expect(source.register('api', { name: 'a', id: 'more', port: 1 })).rejects.toThrow(
      'has reached the limit of 5000',
    );
    await source.register('api', { name: 'a', id: '0', port: 2 });
    expect(groups.get('api:a/0')).toMatchObject([{ port: 2, tags: ['all'] }]);
    expect(await source.deregister('a/0')).toBe(true);
    await source.register('api', { name: 'a', id: 'more', port: 1 });
  });

  it('reject a check ID used by another service, and move a Consul service to its new key', async () => {
    await source.register('consul', { Name: 'a', Port: 1, Check: { CheckID: 'c', TTL: '1m' } });
    await expect(source.register('consul', { Name: 'b', Port: 1, Check: { CheckID: 'c', TTL: '1m' } })).rejects.toThrow(
      'the check ID "c" is already used by another service',
    );
    source.report('a/h1:a:1', 'passing', 'fine');
    await source.register('consul', { Name: 'a', Port: 2, Check: { CheckID: 'c', TTL: '1m' } });
    expect(groups.get('api:a/h1:a:1')).toEqual([]);
    expect(groups.get('api:a/h1:a:2')).toHaveLength(1);
    expect(source.findByCheck('c')!.checks).toMatchObject([{ status: 'passing', output: 'fine' }]);
  });
});

describe('Consul checks', () => {
  const read = (Check: object, Address = '10.0.0.9') => {
    const { checks } = parseConsulRegistration(
      { Name: 'a', Port: 80, Address, Check: { Interval: '10s', ...Check } },
      context,
      false,
    );
    return { ...checks[0]!.definition, place: checks[0]!.place, after: checks[0]!.deregisterAfterMs };
  };

  it('are converted to agent checks', () => {
    expect(read({ HTTP: 'https://10.0.0.9:80/up', Method: 'HEAD', Header: { A: ['b', 'c'] } })).toMatchObject({
      http: 'https://10.0.0.9:80/up',
      method: 'HEAD',
      headers: { A: 'b, c' },
      interval: 10_000,
      fall: 1,
    });
    expect(read({ HTTP: 'http://10.0.0.10:81/up' })).toMatchObject({ http: 'http://10.0.0.10:81/up' });
    expect(read({ TCP: '10.0.0.10:81', FailuresBeforeCritical: 3 })).toMatchObject({
      tcp: true,
      place: { ip: '10.0.0.10', port: 81 },
      fall: 3,
    });
    expect(read({ GRPC: '10.0.0.10:81/shop', GRPCUseTLS: true, TLSSkipVerify: true })).toMatchObject({
      grpc: 'shop',
      tls: true,
      tls_skip_verify: true,
      place: { ip: '10.0.0.10', port: 81 },
    });
    expect(read({ ScriptArgs: ['/bin/check', 'a b'] })).toMatchObject({ command: ['/bin/check', 'a b'] });
    expect(read({ TTL: '1m', Status: 'passing', DeregisterCriticalServiceAfter: '10s' })).toMatchObject({
      ttl: 60_000,
      initial: 'up',
      after: 60_000,
    });
  });

  it("accept registrator's output: unbracketed IPv6 addresses and a command line as a single argument", () => {
    expect(read({ HTTP: 'http://fd00::1:80/up' }, 'fd00::1')).toMatchObject({ http: 'http://[fd00::1]/up' });
    expect(read({ TCP: 'fd00::1:80' }, 'fd00::1')).toMatchObject({ tcp: true });
    expect(read({ ScriptArgs: ['curl -f 10.0.0.9:80'] })).toMatchObject({
      command: ['/bin/sh', '-c', 'curl -f 10.0.0.9:80'],
    });
  });
});

/** Tests Consul service definitions without a store: IDs, formats, hostnames and `validate`. */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../../lib/log/log.ts';
import { computeConsulStatus, resolveConsulId, resolveConsulMeta } from '../../../../model/services/consul-view.ts';
import { type InstanceRecord, parseInstanceRecord, serializeInstance } from '../../../../model/services/layout.ts';
import { HostnameResolver, REFRESH_MS, RETRY_MS } from '../../../../registrator/address/hostnames.ts';
import { chooseAddress, LOOKUP_WAIT_MS } from '../../../../registrator/address/resolve-hostname.ts';
import { runValidate } from '../../../../registrator/cli/run-validate.ts';
import { parseConsulRegistration } from '../../../../registrator/definitions/consul/form.ts';
import { parseConsulService } from '../../../../registrator/definitions/consul/schema.ts';
import { toStoreId } from '../../../../registrator/definitions/consul/store-id.ts';
import { parseDefinitions } from '../../../../registrator/sources/files/format.ts';

const context = { hostname: 'h1', tags: [], ownAddress: () => '10.0.0.7' };
const register = (fields: object) => parseConsulRegistration({ Name: 'web', Port: 80, ...fields }, context, false);

describe('IDs', () => {
  const anyId = fc.oneof(
    fc.string({ unit: 'binary', minLength: 1, maxLength: 400, size: 'max' }),
    fc.string({ unit: fc.constantFrom('h2', ':', '/', '-', '80', ' ', '"', '\n'), minLength: 1 }),
  );

  it('round-trip through the store with their metadata, under a node-scoped key', async () => {
    const meta = fc.dictionary(fc.constantFrom('gRPC_port', 'grpc_port', 'weight', 'Weight'), fc.string());
    await fc.assert(
      fc.property(anyId, meta, (ID, Meta) => {
        const { service } = register({ ID, Meta });
        const { instance } = parseInstanceRecord(
          `web/${service.id}`,
          serializeInstance('json', service)!,
        ) as InstanceRecord;
        expect([resolveConsulId(instance), resolveConsulMeta(instance), instance.weight]).toEqual([ID, Meta, 1]);
        expect(instance.id).toMatch(/^h1:/);
      }),
    );
  });

  it('stay distinct in the store', async () => {
    await fc.assert(
      fc.property(
        fc.uniqueArray(anyId),
        (ids) => new Set(ids.map((id) => toStoreId('h1', id, 80))).size === ids.length,
      ),
    );
  });

  it('keep their stored keys, unless those keys could belong to another node', () => {
    expect(['web1', 'a b%2F', 'h1:c:53:udp', 'h2:c:80'].map((id) => toStoreId('h1', id, 80))).toEqual([
      'h1:web1:80',
      'h1:a b%2F:80',
      'h1:c:53:udp',
      'h1:h2:c:80:80',
    ]);
  });
});

describe('the parser', () => {
  it.each([
    [{}, []],
    [{ TTL: 5e9 }, [{ definition: { ttl: 5_000 } }]],
    [
      { TCP: ':8080', TTL: '0s', Timeout: '0s', Interval: '24h' },
      [{ place: { ip: 'localhost', port: 8080 }, definition: { interval: 86_400_000, timeout: undefined } }],
    ],
    [
      { TCP: 'a:1', Interval: '1ms', DeregisterCriticalServiceAfter: '0s' },
      [{ deregisterAfterMs: undefined, definition: { interval: 1_000 } }],
    ],
  ])('accepts check %j and round-trips it', (Check, checks) => {
    expect(register({ Check }).checks).toMatchObject(checks);
    const saved = JSON.stringify(parseConsulService({ Name: 'web', Port: 80, Check }));
    expect(parseConsulRegistration(JSON.parse(saved), context, false)).toEqual(register({ Check }));
  });

  it('warns that tags cannot be overridden', () => {
    expect(register({ EnableTagOverride: true }).omissions).toEqual([expect.stringContaining('enable_tag_override')]);
  });

  it.each([
    [{ Namespace: 'team' }, 'namespace: is not supported'],
    [{ Kind: 'mesh-gateway' }, 'kind: is not supported'],
    [{ Address: '0.0.0.0' }, 'Invalid service address'],
    [{ Address: '10.0.0.256' }, 'Invalid service address'],
    [{ Address: 'a;b' }, 'Invalid service address'],
    [{ Check: { AliasService: 'db' } }, 'check.aliasservice: is not supported'],
    [{ Check: { TCP: 'a:1', Interval: '505h' } }, 'the limit is 21 days'],
    [{ Check: { TCP: 'a:1', TTL: '1s' } }, 'expected exactly one'],
  ])('rejects %j', (fields, message) => {
    expect(() => register(fields)).toThrow(message);
  });

  it.each([
    [{ id: 'a' }, [false, true]],
    [{ meta: {} }, [true, true]],
    [{ check: { name: 'alive', ttl: '1s' } }, [true, true]],
    [{ check: { grpc: '127.0.0.1:1' } }, [true, true]],
    [{ meta: {}, ip: '10.0.0.1' }, [false, false]],
    [{ checks: [{ http: '/up' }] }, [false, false]],
    [{ checks: [{ tcp: 'a:1', interval: 500 }] }, [false, false]],
  ])('detects the format of a JSON file with %j', (fields, isConsul) => {
    const text = JSON.stringify({ service: { name: 'web', port: 80, ...fields } });
    const found = (['native', 'consul'] as const).map((fallback) => parseDefinitions('a.json', text, fallback));
    expect(found.flatMap(({ errors }) => errors)).toEqual([]);
    expect(found.map(({ consul }) => consul !== undefined)).toEqual(isConsul);
  });
});

describe('hostnames', () => {
  it('never resolve to an address that other hosts cannot use', () => {
    expect(chooseAddress(['127.0.1.1', '::1'], '10.0.0.7')).toBe('10.0.0.7');
    expect(chooseAddress(['fe80::1%eth0', '0.0.0.0'], '10.0.0.7')).toBeUndefined();
    expect(chooseAddress(['fd00::1', '10.0.0.9'], '10.0.0.7')).toBe('10.0.0.9');
  });

  it('track DNS changes, but keep their address during round-robin rotation and outages', async () => {
    vi.useFakeTimers();
    onTestFinished(() => {
      vi.useRealTimers();
    });
    let fail: (addresses: string[]) => void = () => {};
    let answer = new Promise<string[]>((resolve) => (fail = resolve));
    const { service } = register({ Address: 'db.example' });
    const seen: string[] = [];
    const hostnames: HostnameResolver = new HostnameResolver({
      ...context,
      log: silentLogger,
      lookup: () => answer,
      onChange() {
        const applied = hostnames.apply(service);
        seen.push(`${applied.state === 'up' ? applied.ip : applied.state} ${computeConsulStatus(applied)}`);
      },
    });
    hostnames.add(service);
    await vi.advanceTimersByTimeAsync(LOOKUP_WAIT_MS);
    fail([]);
    for (const addresses of [['10.0.0.2'], ['10.0.0.1', '10.0.0.2'], [], ['10.0.0.3']]) {
      answer = Promise.resolve(addresses);
      await vi.advanceTimersByTimeAsync(REFRESH_MS + RETRY_MS);
    }
    expect(seen).toEqual(['starting passing', '10.0.0.2 passing', '10.0.0.3 passing']);
    hostnames.delete(service);
    expect(vi.getTimerCount()).toBe(0);
  });
});

it('the validate command lists errors and warnings without revealing secrets', async () => {
  const root = await mkdtemp(join(tmpdir(), 'roster-validate-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const directory = join(root, 'consul.d');
  await mkdir(directory);
  const files = {
    'a.hcl': 'datacenter = "eu"\nencrypt = "secret"\nbootstrap_expect = 3\nservce { name = "typo" }',
    'b.hcl': 'service { name = "web"\n connect { sidecar_service {} } }',
    'c.json': '{"service": {"name": "db"}}',
    'd.hcl': 'check { name = "c"\n service_id = "db"\n udp = "a:1" }',
  };
  for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);
  let output = '';
  const write = (text: string) => {
    output = text.replaceAll(`${directory}/`, '');
  };
  expect(await runValidate(directory, undefined, { write })).toBe(1);
  expect(output.split('\n')).toEqual([
    'a.hcl',
    '  error: (file): unknown block "servce"; did you mean "service"?',
    '  warning: setting "datacenter" is not read from files; use --datacenter',
    expect.stringContaining('setting "encrypt"'),
    '  warning: setting "servce" is not supported',
    'b.hcl',
    expect.stringContaining('warning: service "web": connect:'),
    'c.json',
    '  error: service "db": one of its top-level checks is invalid',
    'd.hcl',
    expect.stringContaining('error: check[0]: udp: is not supported'),
    '4 files, 1 valid service, 3 errors, 4 warnings',
    '',
  ]);
  expect(output).not.toContain('secret');
  expect(await runValidate(join(directory, 'c.json'), undefined, { write })).toBe(0);
});

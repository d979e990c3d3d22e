import { describe, expect, it } from 'vitest';
import { FILE_SERVICES_MAX } from '../../../../registrator/sources/files/format.ts';
import { parseDefinitionsWithSchema } from '../../../packaging/docgen/fields/schemas.ts';

/** Returns the services, or throws an error that lists every problem in the file. */
function parseDefinitions(name: string, text: string) {
  const { services, errors } = parseDefinitionsWithSchema(name, text);
  if (errors.length > 0) throw new Error(errors.join('\n'));
  return services;
}

const toml = `
[[service]]
name = "db"
ip = "10.0.0.5"
port = 5432
tags = ["primary"]
attrs = { zone = "a", weight = 3, spare = false }
check = { tcp = true, interval = "250ms", timeout = 1000, rise = 2, fall = 3 }
`;
const expected = [
  {
    name: 'db',
    ip: '10.0.0.5',
    port: 5432,
    tags: ['primary'],
    attrs: { zone: 'a', weight: '3', spare: 'false' },
    check: [{ tcp: true, interval: 250, timeout: 1000, rise: 2, fall: 3 }],
  },
];

describe('service definition files', () => {
  it('parse identically from TOML, YAML and JSON', () => {
    expect(parseDefinitions('a.toml', toml)).toEqual(expected);
    const yaml = `
service:
  - name: db
    ip: 10.0.0.5
    port: 5432
    tags: [primary]
    attrs: { zone: a, weight: 3, spare: false }
    check: { tcp: true, interval: 250ms, timeout: 1000, rise: 2, fall: 3 }
`;
    expect(parseDefinitions('a.yaml', yaml)).toEqual(expected);
    expect(parseDefinitions('a.yml', yaml)).toEqual(expected);
    const json = { service: [{ ...expected[0], check: { ...expected[0]!.check[0], interval: '0.25s' } }] };
    expect(parseDefinitions('a.json', JSON.stringify(json))).toEqual(expected);
  });

  it('recognize Consul-style checks, which treat warnings as passing', () => {
    const check = [
      { args: ['a'] },
      { http: 'http://10.0.0.1/', disable_redirects: true },
      { command: ['a'] },
      { http: '/' },
    ];
    const [service] = parseDefinitions('a.json', JSON.stringify({ service: { name: 'a', port: 1, check } }));
    expect(service!.check!.map(({ consul = false }) => consul)).toEqual([true, true, false, false]);
  });

  const buildDefinition = (fields: object): string => JSON.stringify({ service: [{ name: 'a', port: 1, ...fields }] });
  it.each([
    ['a missing port', JSON.stringify({ service: [{ name: 'a' }] }), /^service\[0\]\.port: /],
    ['an out-of-range port', buildDefinition({ port: 65536 }), /^service\[0\]\.port: /],
    [
      'a name with a slash',
      buildDefinition({ name: 'a/b' }),
      /^service\[0\]\.name: "a\/b" is not allowed: it contains "\/"/,
    ],
    ['an empty name', buildDefinition({ name: '' }), /^service\[0\]\.name: /],
    [
      'a host name as the address',
      buildDefinition({ ip: 'db.local' }),
      /^service\[0\]\.ip: expected an IPv4 or IPv6 address/,
    ],
    [
      'both ip and address',
      buildDefinition({ ip: '::1', address: '::1' }),
      /^service\[0\]: "address" and another field both set "ip"/,
    ],
    ['a misspelled field', buildDefinition({ chekc: {} }), /^service\[0\]: .*chekc/],
    [
      'a check without a type',
      buildDefinition({ check: { interval: '1s' } }),
      /^service\[0\]\.check: expected exactly one/,
    ],
    [
      'a check with two types',
      buildDefinition({ check: { tcp: true, http: '/' } }),
      /^service\[0\]\.check: expected exactly one/,
    ],
    [
      'an interval that is too short',
      buildDefinition({ check: { tcp: true, interval: 99 } }),
      /^service\[0\]\.check\.interval: expected a duration between 100 /,
    ],
    [
      'an invalid duration',
      buildDefinition({ check: { tcp: true, timeout: '1 hour' } }),
      /^service\[0\]\.check\.timeout: expected a duration between 10 /,
    ],
    [
      'an invalid status',
      buildDefinition({ check: { http: '/', accept_status: '200-' } }),
      /^service\[0\]\.check\.accept_status: expected HTTP status codes/,
    ],
    [
      'a relative health path',
      buildDefinition({ check: { http: 'health' } }),
      /^service\[0\]\.check\.http: expected a path/,
    ],
    ['an object without "service"', '{"a":1}', /^\(file\): expected "service", not "a"/],
    ['a file that is not an object', '3', /^\(file\): /],
    ['invalid JSON', '{', /^cannot parse the file: /],
  ])('reject %s with an explanation', (_what, text, message) => {
    expect(() => parseDefinitions('a.json', text)).toThrow(message);
  });

  it("default additional addresses to the service's port", () => {
    const lan = { Address: '10.0.0.8', Port: 81 };
    const [service] = parseDefinitions(
      'a.json',
      buildDefinition({ protocol: 'tcp', TaggedAddresses: { lan, wan: 'web.example', v6: '::1' } }),
    );
    expect(service!.addresses).toEqual({ lan: '10.0.0.8:81', wan: 'web.example:1', v6: '[::1]:1' });
  });

  it("accept Consul's capitalized field names", () => {
    const check = { HTTP: '/', TLSSkipVerify: true, TLSServerName: 'web', Interval: '10s', accept_status: 204 };
    expect(parseDefinitions('a.json', buildDefinition({ check }))[0]!.check).toEqual([
      { http: '/', tls_skip_verify: true, tls_server_name: 'web', interval: 10_000, accept_status: [[204, 204]] },
    ]);
    expect(parseDefinitions('a.json', buildDefinition({ check: { GRPC: true, GRPCUseTLS: true } }))[0]!.check).toEqual([
      { grpc: true, tls: true },
    ]);
  });

  it('report all errors together, and malformed TOML as a parse error', () => {
    expect(() => parseDefinitions('a.json', buildDefinition({ port: 0, ip: 'x' }))).toThrow(
      /service\[0\]\.ip: .*\n.*service\[0\]\.port: |service\[0\]\.port: .*\n.*service\[0\]\.ip: /s,
    );
    expect(() => parseDefinitions('a.toml', '[[service]\nname=1')).toThrow(/cannot parse the file: .*TOML/s);
  });

  it('accept the minimum interval and the maximum number of services', () => {
    expect(
      parseDefinitions('a.json', buildDefinition({ check: { tcp: '[::1]:80', interval: 100 } }))[0]!.check![0]!
        .interval,
    ).toBe(100);
    const buildDefinitions = (count: number): string =>
      JSON.stringify({ service: Array.from({ length: count }, (_, i) => ({ name: 'a', port: i + 1 })) });
    expect(parseDefinitions('a.json', buildDefinitions(FILE_SERVICES_MAX))).toHaveLength(FILE_SERVICES_MAX);
    expect(() => parseDefinitions('a.json', buildDefinitions(FILE_SERVICES_MAX + 1))).toThrow(/^service: /);
  });
});

it.each([true, 'shop.Cart'])('rejects the gRPC check %j on a service without a port', (grpc) => {
  const text = JSON.stringify({ name: 'job', port: 'none', check: { grpc } });
  expect(() => parseDefinitions('a.json', text)).toThrow('service[0].check: the service has no port, which a gRPC');
});

it.each([{ name: 'web', port: 80 }, { service: [{ name: 'web', port: 80 }] }])('accepts a schema URL in %j', (file) => {
  const text = JSON.stringify({ $schema: './service.schema.json', ...file });
  expect(parseDefinitions('a.json', text)).toMatchObject([{ name: 'web' }]);
});

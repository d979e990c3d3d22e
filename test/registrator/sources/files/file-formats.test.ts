import { describe, expect, it } from 'vitest';
import { decodeText } from '../../../../lib/files/decode-text.ts';
import { isDefinitionFile, parseDefinitions } from '../../../../registrator/sources/files/format.ts';
import { parseDefinitionsWithSchema } from '../../../packaging/docgen/fields/schemas.ts';

/** Tests the many ways in which users write service files, each with the expected services or error. */

const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le');
const toml = '[[service]]\nname = "web"\nport = 8080\n';
const yaml = 'service:\n  - name: web\n    port: 8080\n';
const json = '{"service":[{"name":"web","port":8080}]}';
const withField = (field: string): string => `${yaml}    ${field}\n`;

/** Returns `name:port` for every service, followed by any errors. */
function read(file: string, content: string | Buffer): string {
  if (!isDefinitionFile(file)) return 'left alone';
  try {
    const { services, consul, errors } = parseDefinitionsWithSchema(file, decodeText(Buffer.from(content as string)));
    return [...(consul?.services ?? services).map(({ name, port }) => `${name}:${port}`), ...errors].join(' ');
  } catch (error) {
    return (error as Error).message;
  }
}

describe('service file formats', () => {
  it.each([
    ['true', 'false'],
    ['True', 'False'],
    ['TRUE', 'FALSE'],
  ])('reads %s and %s as booleans in YAML', (yes, no) => {
    const flags = `tls: ${yes}, tls_skip_verify: ${no}, disable_redirects: ${yes}, consul: ${no}`;
    const text = withField(`check: [{ tcp: ${yes}, ${flags} }, { grpc: ${yes} }]\n    attrs: { a: ${yes} }`);
    const expected = { tcp: true, tls: true, tls_skip_verify: false, disable_redirects: true, consul: false };
    expect(parseDefinitions('a.yaml', text).services).toMatchObject([
      { check: [expected, { grpc: true }], attrs: { a: yes } },
    ]);
  });

  it.each<[string, string, string | Buffer, string | RegExp]>([
    ['plain TOML', 'a.toml', toml, 'web:8080'],
    ['TOML with a byte-order mark', 'a.toml', `\ufeff${toml}`, 'web:8080'],
    ['TOML with Windows line endings', 'a.toml', toml.replaceAll('\n', '\r\n'), 'web:8080'],
    ['TOML in UTF-16', 'a.toml', utf16(toml), 'web:8080'],
    ['JSON with a byte-order mark', 'a.json', `\ufeff${json}`, 'web:8080'],
    ['YAML with a byte-order mark', 'a.yaml', `\ufeff${yaml}`, 'web:8080'],
    ['YAML in UTF-16', 'a.yaml', utf16(yaml), 'web:8080'],
    [
      'YAML with tabs',
      'a.yaml',
      'service:\n\t- name: a\n',
      /^cannot parse the file: Tabs are not allowed as indentation/,
    ],
    ['capitalized field names', 'a.yaml', 'Service:\n  - Name: web\n    Port: 8080\n', 'web:8080'],
    ['a port as a string in JSON', 'a.json', json.replace('8080', '"8080"'), 'web:8080'],
    ['a port as a string in YAML', 'a.yaml', yaml.replace('8080', '"8080"'), 'web:8080'],
    ['a port range', 'a.yaml', yaml.replace('8080', '8080-8082'), /^service\[0\]\.port: expected a single port/],
    ['a port mapping', 'a.yaml', yaml.replace('8080', '8081:80'), /^service\[0\]\.port: expected a single port/],
    ['one service without a list', 'a.yaml', 'service:\n  name: web\n  port: 8080\n', 'web:8080'],
    ['the plural key "services"', 'a.yaml', yaml.replace('service', 'services'), 'web:8080'],
    ['a bare service', 'a.json', '{"name":"web","port":8080}', 'web:8080'],
    ['a bare list', 'a.yaml', '- name: web\n  port: 8080\n', 'web:8080'],
    [
      "Consul's definition",
      'a.json',
      '{"service":{"id":"a","name":"web","port":8080,"meta":{"zone":"a"},"enable_tag_override":false,"checks":[{"args":["/bin/check"],"interval":"10s"}]}}',
      'web:8080',
    ],
    [
      'a Consul definition with an HTTP check',
      'a.json',
      '{"service":{"name":"web","port":8080,"check":{"id":"x","name":"HTTP","http":"http://127.0.0.1:8080/","interval":"10s","timeout":"1s"}}}',
      'web:8080',
    ],
    [
      'several Consul services',
      'a.json',
      '{"services":[{"id":"a","name":"web","port":1},{"id":"b","name":"web","port":2}]}',
      'web:1 web:2',
    ],
    [
      'a service as returned by the Consul API',
      'a.json',
      '{"ID":"a","Name":"web","Tags":["x"],"Address":"10.0.0.1","Port":8080,"Meta":{"v":"4"},"Check":{"HTTP":"http://10.0.0.1/","Interval":"10s"}}',
      'web:8080',
    ],
    ['a Compose file', 'a.yaml', 'services:\n  web:\n    image: acme/web\n', /this is a Docker Compose file/],
    ['empty TOML', 'a.toml', '', ''],
    ['empty JSON', 'a.json', '', ''],
    ['empty YAML', 'a.yaml', '', ''],
    ['a truncated JSON file', 'a.json', json.slice(0, 30), /^cannot parse the file: /],
    ['a truncated TOML file', 'a.toml', toml.slice(0, 22), /^cannot parse the file: /],
    ['a truncated YAML file', 'a.yaml', `${yaml}  - name: b\n    po`, /^cannot parse the file: /],
    ['a truncated number (the source detects the missing newline)', 'a.toml', toml.slice(0, -3), 'web:80'],
    ['a duration with a space', 'a.yaml', withField('check: {tcp: true, interval: 10 s}'), 'web:8080'],
    ['a duration with two units', 'a.yaml', withField('check: {tcp: true, interval: 1m30s}'), 'web:8080'],
    [
      'a duration without a unit',
      'a.yaml',
      withField('check: {tcp: true, interval: 10}'),
      /check\.interval: .*a number without a unit means milliseconds/,
    ],
    [
      'an unknown unit',
      'a.yaml',
      withField('check: {tcp: true, interval: 10sec}'),
      /interval: expected a duration between 100 milliseconds and one hour, such as "500ms"/,
    ],
    ['a hostname', 'a.yaml', withField('ip: db1.example.test'), /ip: expected an IPv4 or IPv6 address, not a hostname/],
    [
      'strings that YAML parses as other types',
      'a.yaml',
      'service:\n  - name: no\n    port: 8080\n    tags: [no, 1.10]\n',
      'no:8080',
    ],
    ['tags as a single string', 'a.yaml', withField('tags: blue,green'), 'web:8080'],
    [
      'a trailing comma in JSON',
      'a.json',
      '{"service":[{"name":"web","port":8080,},]}',
      /JSON does not allow a trailing comma before } or \]/,
    ],
    [
      'a comment in JSON',
      'a.json',
      `// mine\n${json}`,
      /JSON does not allow comments: remove them or use YAML or TOML/,
    ],
    ['Latin-1', 'a.toml', Buffer.from(toml.replace('web', 'caf\u00e9'), 'latin1'), /^line 2 is not valid UTF-8/],
    ['an uppercase file extension', 'A.TOML', toml, 'web:8080'],
    ['HCL', 'a.hcl', 'service {\r\n name = "web"\r\n port = 8080\r\n}', 'web:8080'],
    ['an unsupported format', 'a.conf', 'service { name = "web" }', 'left alone'],
    ['two YAML documents', 'a.yaml', `${yaml}---\n${yaml.replace('web', 'api')}`, 'web:8080 api:8080'],
    ['an empty list', 'a.json', '{"service":[]}', ''],
    [
      'one invalid service',
      'a.yaml',
      `${yaml}  - name: bad\n    port: 99999\n`,
      /^web:8080 service\[1\]\.port: expected a single port/,
    ],
    ['a space in a name', 'a.yaml', yaml.replace('web', '"web app"'), 'web app:8080'],
    [
      'fields shared between services',
      'a.yaml',
      'service:\n  - &web\n    name: web\n    port: 8080\n  - <<: *web\n    port: 8081\n',
      'web:8080 web:8081',
    ],
    [
      'a list nested too deeply for the parser',
      'a.yaml',
      `${yaml}    tags: ${'['.repeat(2_000)}`,
      /^cannot parse the file: more than 100 levels of nested maps and lists at line 4, column /,
    ],
    ['an uppercase protocol', 'a.yaml', withField('protocol: TCP'), 'web:8080'],
  ])('%s', (_what, file, content, expected) => {
    const found = read(file, content);
    if (typeof expected === 'string') expect(found).toBe(expected);
    else expect(found).toMatch(expected);
  });

  it('preserves YAML values such as no, 1.10 and 0x10 as strings', () => {
    const { services } = parseDefinitionsWithSchema('a.yaml', withField('tags: [no, 1.10, 0x10]'));
    expect(services[0]!.tags).toEqual(['no', '1.10', '0x10']);
  });
});

it('does not call a JSON file with routes ambiguous', () => {
  const parse = (fields: object) =>
    parseDefinitions('a.json', JSON.stringify({ service: { name: 'a', port: 1, ...fields } }));
  expect([parse({}).isAmbiguous, parse({ routes: ['a.com'] }).isAmbiguous]).toEqual([true, false]);
});

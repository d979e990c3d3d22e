import { describe, expect, it } from 'vitest';
import { KeyTree } from '../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import type { CatalogEntry, CatalogSource } from '../../../confd/templates/sources/catalog.ts';
import type { InstanceView, ServiceQuery } from '../../../confd/templates/sources/services.ts';
import { compileTemplate } from '../../../confd/templates/template-engine.ts';

const KEYS = {
  '/t/a/b': '1',
  '/t/a/empty': '',
  '/t/a-x': ' p,q ',
  '/t/c': '{"n":2,"l":["x"]}',
  '/app': '{"service":"s","services":["x","y"],"has":"h","key":"k"}',
  '/none': '{"services":null,"service":{"name":"n"}}',
};

function instance(id: string, fields: Partial<InstanceView>): InstanceView {
  const address = { ip: '10.0.0.1', port: 80, protocol: 'tcp', endpoint: '10.0.0.1:80' };
  const health = { state: 'up', status: 'passing', held: false };
  const entry = { readService: () => ({ Address: address.ip }) } as CatalogEntry;
  return {
    id,
    entry,
    name: 'web',
    node: 'n',
    weight: 1,
    zone: '',
    tags: [],
    attrs: {},
    ...address,
    ...health,
    ...fields,
  };
}

const INSTANCES = [
  instance('a', { node: 'n2', tags: ['v1', 'blue'], weight: 10, attrs: { v: '7' } }),
  instance('b', { node: 'n1', tags: ['green'], weight: 0 }),
  instance('c', { node: 'n3', port: 0 }),
];

function render(file: string, text: string, queries: ServiceQuery[] = [], instances = INSTANCES): string {
  const tree = new KeyTree();
  for (const [key, value] of Object.entries(KEYS)) tree.set(key, value);
  const services = {
    catalog: { assertDatacenter(_name: string) {} } as CatalogSource,
    instances: (query: ServiceQuery) => {
      queries.push(query);
      return instances;
    },
    summaries: () => [{ name: 'web', tags: ['blue'] }],
  };
  const context = { names: { addresses: () => [], services: () => [] }, now: new Date(1_700_000_000_000), services };
  return compileTemplate(file, Buffer.from(text))
    .render(new TrackingReader(tree, '', ['']), context)
    .toString();
}

describe('a consul-template file', () => {
  it('exposes the ID, metadata and weights that a Consul client registered', () => {
    const consul = { id: 'pg/a', meta: { apiVersion: '2' }, warningWeight: 3 };
    const text = '{{range service "web"}}{{.ID}} {{.ServiceMeta.apiVersion}} {{.Weights.Warning}}{{end}}';
    const rendered = ['a.ctmpl', 'a.tmpl'].map((file) => render(file, text, [], [instance('n:a:80', { consul })]));
    expect(rendered).toEqual(['pg/a 2 3', 'n:a:80 2 3']);
  });

  it.each([
    ['{{range service "web"}}{{.Node}}={{.Address}}:{{.Port}} {{end}}', 'n1=10.0.0.1:80 n2=10.0.0.1:80 n3=10.0.0.1:0 '],
    ['{{range service "web"}}{{.Tags | join ","}}{{if .Tags | contains "blue"}}!{{end}};{{end}}', 'green;blue,v1!;;'],
    ['{{range service "web"}}[{{.ServiceMeta.v}}{{index .ServiceMeta "x"}}]{{.Weights.Passing}}{{end}}', '[]0[7]10[]1'],
    ['{{range $tag, $all := service "web" | byTag}}{{$tag}}{{len $all}}{{end}}', 'blue1green1v11'],
    [
      '{{range $v, $all := service "web" | byMeta "v|int,q"}}{{$v}}={{len $all}} {{end}}',
      '00000__no_q_=2 00007__no_q_=1 ',
    ],
    ['{{range services}}{{.Name}}{{.Tags}}{{end}}', 'web[blue]'],
    [
      '{{key "t/a/b"}} {{keyOrDefault "t/a/empty" "d"}} {{keyExists "t/a/empty"}} {{keyExists "t/a"}}',
      '1 d true false',
    ],
    ['{{range ls "t"}}{{.Key}};{{end}}', 'a-x;c;'],
    ['{{range tree "t/"}}{{.Path}};{{end}}', 't/a-x;t/a/b;t/a/empty;t/c;'],
    [
      '{{(tree "t" | explode).a | toJSON}} {{range (tree "t" | byKey).a}}{{.Key}};{{end}}',
      '{"b":"1","empty":""} b;empty;',
    ],
    ['{{split "," (key "t/a-x")}} {{regexReplaceAll "[0-9]" "N" "a1"}} {{trimSuffix "b" "ab"}}', '[p q] aN a'],
    ['{{with key "t/c" | parseJSON}}{{.n | multiply 1.5}} {{containsAny .l (split "," "x,y")}}{{end}}', '3 true'],
    [
      '{{7 | subtract 2}} {{7 | divide 2}} {{7 | modulo 4}} {{"" | parseInt}} {{range loop 2 4}}{{.}}{{end}}',
      '5 3 3 0 23',
    ],
    ['{{"a-b" | replaceAll "-" "\\n\\n" | indent 2}} {{timestamp}}', '  a\n\n  b 2023-11-14T22:13:20Z'],
    [
      '{{scratch.MapSet "m" "b" 1}}{{scratch.MapSetX "m" "b" 2}}{{scratch.MapSet "m" "a" 3}}{{scratch.MapValues "m"}}',
      '[3 1]',
    ],
    [
      '{{scratch.MapSet "m" "a" 1}}{{scratch.MapSet "m" "m" (scratch.Get "m")}}{{scratch.Get "m"}}',
      'map[a:1 m:map[a:1]]',
    ],
  ])('renders %s', (text, expected) => {
    expect(render('a.ctmpl', text)).toBe(expected);
  });

  it.each([
    ['"v1.2.web@dc1~_agent|passing,warning"', { name: 'web', tags: ['v1.2'], states: ['passing', 'warning'] }],
    ['"web" "any"', { name: 'web', tags: [], states: ['any'] }],
    ['"web"', { name: 'web', tags: [], states: ['passing'] }],
  ])('parses the query %s', (query, expected) => {
    const queries: ServiceQuery[] = [];
    render('a.ctmpl', `{{len (service ${query})}}`, queries);
    expect(queries).toEqual([{ ...expected, attrs: [] }]);
  });

  it.each([
    ['{{key "t/missing"}}', 'key does not exist: /t/missing'],
    ['{{safeLs "nothing"}}', 'no keys under /nothing/'],
    ['{{executeTemplate "missing"}}', 'template "missing" is not defined'],
    ['{{define "a"}}{{end}}{{executeTemplate "a" 1 2}}', 'expected 1 or 2 arguments, got 3'],
    ['{{define "a"}}\n{{key "t/missing"}}{{end}}{{executeTemplate "a"}}', /a\.ctmpl:2:\d+: executing "a"/],
    ['{{define "a"}}{{executeTemplate "a"}}{{end}}{{executeTemplate "a"}}', 'nested'],
    ['{{nodes "h1"}}', 'expected no argument'],
    ['{{node "h1?ns=a"}}', 'namespaces, partitions and peers are not supported'],
    ['{{datacenters "eu"}}', 'expected no argument or one boolean'],
    ['{{service "web?peer=a"}}', 'peers are not supported'],
    ['{{service "web" "healty"}}', 'unknown state'],
    ['{{service "web" "tags=blue"}}', 'unknown filter tags'],
  ])('fails for %s', (text, message) => {
    expect(() => render('a.ctmpl', text)).toThrow(message);
  });
});

describe('other templates', () => {
  it.each([
    [
      'a.tmpl',
      '{{range service "web"}}{{.ID}} {{gt .Weight 2}} {{has "blue" .Tags}} {{contains .Tags "green"}};{{end}}',
    ],
    ['a.hbs', '{{#service "web"}}{{id}} {{gt weight 2}} {{has "blue" tags}} {{contains tags "green"}};{{/service}}'],
  ])('compare weights and tags, and omit instances without a port (%s)', (file, text) => {
    expect(render(file, text)).toBe('a true true false;b false false true;');
  });

  it("keep confd's argument order, except for piped values", () => {
    expect(render('a.tmpl', '{{split "a,b" ","}} {{key "t/a-x" | split ","}} {{ls "/t"}}')).toBe(
      '[a b] [p q] [a a-x c]',
    );
    expect(render('a.ctmpl', '{{split "a,b" ","}} {{ls "/t"}} {{ls "t" | len}}')).toBe('[a b] [a a-x c] 2');
    expect(render('a.ctmpl', '{{split (getv "/t/a-x") ","}}{{len services}}')).toBe('[ p q ]1');
    expect(render('a.tmpl', '{{"," | split (getv "/t/a-x")}}')).toBe('[ p q ]');
  });

  it.each([
    [
      '{{#json (getv "/app")}}{{service}} {{has}} {{key}} {{services}} {{#services}}{{this}}{{/services}}{{/json}}',
      's h k x,y xy',
    ],
    [
      '{{#json (getv "/none")}}{{service.name}} {{#service}}{{name}}{{/service}} {{#services}}a{{else}}b{{/services}}{{/json}}',
      'n n b',
    ],
    ['{{#ls "/t/a" as |services|}}{{#services}}{{this}}{{/services}}{{/ls}}', 'bempty'],
    ['{{#json (getv "/app")}}{{#each services}}{{this}}{{/each}} {{join (services) ","}}{{/json}}', 'xy web'],
  ])('let data fields shadow new helpers of the same name: %s', (text, expected) => {
    expect(render('a.hbs', text)).toBe(expected);
  });
});

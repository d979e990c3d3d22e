import { describe, expect, it } from 'vitest';
import { compileTemplate } from '../../../confd/templates/template-engine.ts';

/** Formats each call as `name(literal,?)`, sorted. `other` is a partial or included file named "other". */
function listCalls(name: string, text: string, other = ''): string {
  const included = new Map([['other', Buffer.from(other)]]);
  const { calls } = compileTemplate(name, Buffer.from(text), undefined, { other }, included).outline();
  const formatted = calls.map((call) => `${call.name}(${call.args.map((arg) => arg ?? '?').join()})`);
  return formatted.sort().join(' ');
}

describe('the outline of a Go template', () => {
  it.each([
    ['{{range service "web"}}{{end}}', 'service(web)'],
    ['{{range "web" | service}}{{end}}', 'service(web)'],
    ['{{"b" | getv `/a` | toUpper}}', 'getv(/a,b) toUpper(?)'],
    ['{{$x := getv ("/é\\x21") $}}', 'getv(/é!,?)'],
    ['{{$x := len services}}', 'len(?) services()'],
    ['{{(node "a").Node}}{{certificates.Default}}', 'certificates() node(a)'],
    ['{{if .A}}{{else if exists "/a"}}{{else}}{{with ls "/b"}}{{end}}{{end}}', 'exists(/a) ls(/b)'],
    ['{{define "t"}}{{getv "/a"}}{{end}}{{template "t" routes}}{{template "t"}}', 'getv(/a) routes()'],
    ['{{block "t" nodes}}{{getv "/}}"}}{{end}}', 'getv(/}}) nodes()'],
    ['service "a" {{/* service "b" */}}{{$service := "service c"}}{{.service "d"}}', ''],
  ])('lists the calls in %s', (text, expected) => {
    expect(listCalls('t.tmpl', text)).toBe(expected);
  });

  it('covers an included file once, even if the file includes itself', () => {
    expect(listCalls('t.tmpl', '{{include "other"}}', '{{services}}{{include "other"}}')).toBe(
      'include(other) include(other) services()',
    );
  });

  it('lists the fields in expressions only', () => {
    const text = '.Text {{/* .Comment */}}{{$s := .A.B}}{{$s.C}}{{print ".String" (routes).D}}';
    expect(compileTemplate('t.tmpl', Buffer.from(text)).outline().fields).toEqual(new Set('ABCD'));
  });
});

describe('the outline of a Handlebars template', () => {
  it.each([
    ['{{#service "web" tag=(getv "/t")}}{{ip}}{{/service}}', 'getv(/t) service(web)'],
    ["{{#each (service name)}}{{else}}{{{getv '/a' 1}}}{{/each}}", 'each(?) getv(/a,?) service(?)'],
    ['{{#services}}{{/services}}{{^routes}}{{/routes}}', 'routes() services()'],
    ['{{#[service] "a"}}{{/[service]}}{{"getv" "/a"}}', 'getv(/a) service(a)'],
    ['{{#*inline "p"}}{{getv "/a"}}{{/inline}}{{> p (services)}}', 'getv(/a) services()'],
    ['{{! service "a" }}{{!-- {{service "b"}} --}}{{service}}{{services}}{{#site}}{{a.routes}}{{/site}}', ''],
    ['{{#each routes as |services|}}{{#services}}{{/services}}{{/each}}', 'each(?)'],
  ])('lists the calls in %s', (text, expected) => {
    expect(listCalls('t.hbs', text)).toBe(expected);
  });

  it('covers partials', () => {
    expect(listCalls('t.hbs', '{{> other}}', '{{#service "web"}}{{/service}}')).toBe('service(web)');
  });
});

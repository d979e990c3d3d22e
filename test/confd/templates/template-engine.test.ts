import { describe, expect, it } from 'vitest';
import { KeyTree } from '../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../confd/keys/reader.ts';
import type { Engine } from '../../../confd/templates/engine-choice.ts';
import { TemplateError } from '../../../confd/templates/handlebars.ts';
import { type CompiledTemplate, compileTemplate } from '../../../confd/templates/template-engine.ts';

const tree = new KeyTree();
tree.set('/host', 'db1');
tree.set('/n', '7');
tree.set('/list/a', 'x');
tree.set('/list/b', 'y');
tree.set('/json', '{"name":"shop","tags":["x","y"]}');
tree.set('/latin1', Buffer.from('gr\xfc\xdfe', 'latin1'));

const context = { names: { addresses: () => [], services: () => [] }, now: new Date(0) };

function render(template: CompiledTemplate): string {
  return template.render(new TrackingReader(tree, '', ['']), context).toString('latin1');
}

function run(text: string, name = 'x.tmpl', engine?: Engine): { engine: Engine; output: string } {
  const template = compileTemplate(`/t/${name}`, Buffer.from(text, 'latin1'), engine);
  return { engine: template.engine, output: render(template) };
}

describe('engine selection', () => {
  it.each([
    ['{{range gets "/list/*"}}{{.Value}}{{end}}', 'go', 'xy'],
    ['{{if exists "/host"}}yes{{end}}', 'go', 'yes'],
    ['{{$h := getv "/host"}}{{$h}}', 'go', 'db1'],
    ['{{/* a comment */}}{{getv "/host"}}', 'go', 'db1'],
    ['{{getv "/host" | toUpper}}', 'go', 'DB1'],
    ['{{ getv "/host" -}} .', 'go', 'db1.'],
    ['{{printf "%03d" (atoi (getv "/n"))}}', 'go', '007'],
    ['{{json (getv "/json")}}', 'go', 'map[name:shop tags:[x y]]'],
    ['{{getv "/host"}}}', 'go', 'db1}'],
    ['{{"{{#if}}"}}', 'go', '{{#if}}'],
    ['{{#gets "/list/*"}}{{value}}{{/gets}}', 'handlebars', 'xy'],
    ['{{#if (exists "/host")}}yes{{/if}}', 'handlebars', 'yes'],
    ['{{! a comment }}{{getv "/host"}}', 'handlebars', 'db1'],
    ['{{{getv "/host"}}}', 'handlebars', 'db1'],
    ["{{getv '/host'}}", 'handlebars', 'db1'],
    ['{{name "/services/web/1"}}', 'handlebars', 'web'],
    ['{{getv "/host"}}:{{getv "/port" "80"}}', 'handlebars', 'db1:80'],
    ['{{join (getvs "/list/*") "\\n"}}', 'handlebars', 'x\\ny'],
    ['no action at all', 'handlebars', 'no action at all'],
  ] as const)('parses %s as %s', (text, engine, printed) => {
    expect(run(text)).toEqual({ engine, output: printed });
  });

  it('uses the file extension unless the resource sets an engine', () => {
    expect(run('{{getv "/host"}}', 'x.hbs').engine).toBe('handlebars');
    expect(() => run('{{range 3}}{{.}}{{end}}', 'x.hbs')).toThrow('set engine = "go" in the resource');
    expect(run('{{range 3}}{{.}}{{end}}', 'x.hbs', 'go').output).toBe('012');
    expect(run('{{join (getvs "/list/*") "\\n"}}', 'x.tmpl', 'go').output).toBe('x\ny');
    expect(() => run('{{#gets "/list/*"}}{{/gets}}', 'x.tmpl', 'go')).toThrow('set engine = "handlebars"');
  });

  it('does not affect the output of simple calls', () => {
    for (const text of [
      'a {{getv "/host"}} b\n{{getv "/none" "d"}}\n',
      '{{toUpper (getv "/host")}} {{base "/a/b"}} {{dir "/a/b"}} {{len "abc"}}',
      '{{add 1 (mul 2 3)}} {{div 7 2}} {{mod 7 2}} {{atoi "12"}} {{exists "/host"}}',
      '{{join (split "a,b" ",") ";"}} {{replace "aaa" "a" "b" 2}} {{trimSuffix "a.b" ".b"}}',
      '{{printf "%s-%v-%d%%" "a" "b" 3}} {{eq "a" "a"}} {{or "" "x"}} {{not true}} {{lt 1 2}}',
      '{{base64Encode "abc"}} {{base64Decode "YWJj"}} C:\\{{getv "/host"}}\\x',
    ]) {
      expect(run(text, 'x', 'go').output).toBe(run(text, 'x', 'handlebars').output);
    }
  });

  it('warns if both engines can parse the file but would produce different output', () => {
    const warning = (text: string) => compileTemplate('/t/x.tmpl', Buffer.from(text)).warning;
    expect(warning('{{join (getvs "/list/*") "\\n"}}')).toContain('a backslash in a string');
    expect(warning('\\\\{{getv "/host"}}\\share')).toContain('two backslashes');
    expect(warning('{{getvs "/list/*"}}')).toContain('lists render');
    expect(warning('{{getv "/host"}}')).toBeUndefined();
  });

  it('is reported in errors other than a missing key, along with the setting that selects the other engine', () => {
    const go = '(parsed as a Go template; if the file is Handlebars, set engine = "handlebars" in the resource)';
    expect(() => run('{{range}}')).toThrow(go);
    expect(() => run('{{$x := getv "/none"}}')).toThrow(TemplateError);
    expect(() => run('{{$x := getv "/none"}}')).toThrow(/key does not exist: \/none$/);
    expect(() => run('{{$x := index 1 1}}')).toThrow(go);
    expect(() => run('{{#if}}')).toThrow(
      '(parsed as Handlebars; if the file is a Go template, set engine = "go" in the resource)',
    );
  });
});

describe('text encoding', () => {
  it.each(['x.tmpl', 'x.hbs'])('preserves non-UTF-8 bytes in both templates and values (%s)', (name) => {
    expect(run('# gr\xfc\xdfe {{getv "/latin1"}} \xff', name).output).toBe('# gr\xfc\xdfe gr\xfc\xdfe \xff');
    expect(run('{{base64Encode (getv "/latin1")}}{{base64Decode "/w=="}}', name).output).toBe('Z3L832U=\xff');
    const utf8 = Buffer.from('\u{1f600} Zoë \ufffd').toString('latin1');
    expect(run(`${utf8}{{getv "/host"}}`, name).output).toBe(`${utf8}db1`);
  });

  it('rejects UTF-16 templates with a descriptive error', () => {
    for (const text of ['\ufeff{{getv "/host"}}', 'a {{getv "/host"}}']) {
      expect(() => compileTemplate('/t/x', Buffer.from(text, 'utf16le'))).toThrow(
        '/t/x: the file is encoded as UTF-16',
      );
    }
  });
});

describe('Handlebars', () => {
  it('treats a backslash before a call as literal text, and supports the other escapes', () => {
    expect(run('C:\\srv\\{{getv "/host"}}\\www ^www\\.{{getv "/host"}}$', 'x.hbs').output).toBe(
      'C:\\srv\\db1\\www ^www\\.db1$',
    );
    expect(run('a\\{{#gets "/list/*"}}{{value}}{{/gets}}', 'x.hbs').output).toBe('a\\xy');
    expect(run('\\{{name}} \\{{#each items}}', 'x.hbs').output).toBe('{{name}} {{#each items}}');
    expect(run('\\\\{{getv "/host"}}', 'x.hbs').output).toBe('\\db1');
  });

  it('rejects printing an object and reports the line number', () => {
    expect(() => run('a\ndb = {{json (getv "/json")}}', 'x.hbs')).toThrow('cannot print an object (line 2 of the');
    expect(() => run('{{gets "/list/*"}}', 'x.hbs')).toThrow('cannot print an object');
    expect(run('{{#json (getv "/json")}}{{tags}}{{/json}}', 'x.hbs').output).toBe('x,y');
  });
});

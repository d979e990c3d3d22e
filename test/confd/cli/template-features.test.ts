/** Tests custom delimiters, `fail` and `required` through the command, from the resource file to the log. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runConfd } from '../../../confd/cli/cli.ts';
import { appearsToListInstances } from '../../../confd/templates/service-calls.ts';
import { silentLogger } from '../../../lib/log/log.ts';
import { rosterctl } from '../../ctl/run-ctl.ts';
import { render } from '../templates/go/render.ts';

const BRACKETS = 'left_delimiter = "[["\nright_delimiter = "]]"';

function createHost(template: string, fields = '') {
  const directory = mkdtempSync(join(tmpdir(), 'roster-features-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const write = (name: string, text: string) => {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  };
  write('templates/t', template);
  write('conf.d/t.toml', `[template]\nsrc = "t"\ndest = "${directory}/out"\nkeys = ["/a"]\n${fields}\n`);
  const run = async (value: string, ...flags: string[]) => {
    write('values.json', JSON.stringify({ a: value }));
    let said = '';
    const say = (text: string) => {
      said += `${text}\n`;
    };
    const record = (details: object, message: string) =>
      say(
        `${message} ${Object.values(details)
          .map((item) => (item instanceof Error ? item.message : JSON.stringify(item)))
          .join(' ')}`,
      );
    const args = ['--confdir', directory, '--backend', 'file', '--file', join(directory, 'values.json'), ...flags];
    const log = { ...silentLogger, warn: record, error: record };
    const code = await runConfd(args, new AbortController().signal, {
      environment: {},
      log,
      print: say,
      complain: say,
    });
    return { code, said };
  };
  return { directory, write, run, read: () => readFileSync(join(directory, 'out'), 'utf8') };
}

describe('custom delimiters', () => {
  it.each([
    ['[[', ']]'],
    ['<%=', '%>'],
    ['«', '»'],
    ['@', '@'],
  ])('%s and %s apply to actions, comments, trim markers and included files', async (left, right) => {
    const adapt = (text: string) => text.replaceAll('[[', left).replaceAll(']]', right);
    const host = createHost(
      adapt('{{> x}} {{ $labels.job }} [[- /* no */ -]] \n[[$v := getv "/a"]][[$v]] [[- include "part" -]] .'),
      adapt(BRACKETS),
    );
    host.write('templates/part', adapt('{{#y}}[[getv "/a"]]'));
    const expected = '{{> x}} {{ $labels.job }}1{{#y}}1.';
    expect(await host.run('1', '--check-config')).toMatchObject({ code: 0 });
    expect((await host.run('1', '--onetime', '--noop')).said).toContain(expected);
    expect(await host.run('1', '--onetime')).toMatchObject({ code: 0 });
    expect(host.read()).toBe(expected);
  });

  it('keep the default for the delimiter that is not set', async () => {
    const host = createHost('{{a}} %{{getv "/a"}}', 'left_delimiter = "%{{"');
    await host.run('1', '--onetime');
    expect(host.read()).toBe('{{a}} 1');
  });

  it.each([
    ['[[getv "/a"', BRACKETS, 'unclosed action: "]]" is missing'],
    ['[[getv "/other"]]', BRACKETS, '/other'],
    ['x', `${BRACKETS}\nengine = "handlebars"`, 'left_delimiter: only Go templates'],
    ['x', `${BRACKETS}\nproxy = "nginx"`, 'left_delimiter: cannot be combined with proxy'],
    ['x', 'right_delimiter = ""', 'right_delimiter: must be 1 to 16 characters'],
  ])('--check-config reports %j with %j', async (template, fields, message) => {
    expect((await createHost(template, fields).run('1', '--check-config')).said).toContain(message);
  });

  it('show that an invalid template lists instances', () => {
    expect(appearsToListInstances('[[range service "web"]]', { left: '[[', right: ']]' })).toBe(true);
  });
});

describe('a template that rejects a value', () => {
  it('treats only missing values and empty strings as absent', () => {
    expect(render('{{required "m" 0}} {{required "m" false}} {{"a" | required "m"}}')).toBe('0 false a');
    for (const value of ['""', 'nil', '(dict).a'])
      expect(() => render(`{{required "né" ${value}}}`.replace('é', '\xc3\xa9'))).toThrow(/: né$/);
  });

  it("keeps the file, and reports the author's message", async () => {
    const host = createHost(
      '{{if eq (getv "/a") "0"}}{{fail (printf "%s is too small" (getv "/a"))}}{{end}}{{getv "/a"}}',
    );
    await host.run('1', '--onetime');
    const { code, said } = await host.run('0', '--onetime');
    expect([code, host.read()]).toEqual([1, '1']);
    expect(said).toContain(': 0 is too small');
    expect(said).not.toContain('engine =');
  });

  it.each([
    ['"the password is too short"', '>: the password is too short'],
    ['(printf "%s is too short" (getv "/a"))', 'error details are hidden'],
    ['(getv "/a")', 'error details are hidden'],
  ])('reveals no secret with the message %s', async (message, expected) => {
    const host = createHost(`{{if lt (len (getv "/a")) 12}}{{fail ${message}}}{{end}}`);
    const keyFlag = ['--secret-key-file', join(host.directory, 'key')];
    await rosterctl(['config', 'encrypt', ...keyFlag, '--new-key', 'k1']);
    const { stdout } = await rosterctl(['config', 'encrypt', ...keyFlag], { stdin: 'hunter2' });
    const { said } = await host.run(stdout.trim(), '--onetime', ...keyFlag);
    expect(said).toContain(expected);
    expect(said).not.toContain('hunter2');
  });
});

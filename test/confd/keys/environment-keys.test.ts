import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runConfd } from '../../../confd/cli/cli.ts';
import { silentLogger } from '../../../lib/log/log.ts';

const environment = { DB_HOST: 'h', MAX__CONNS: '9', PROD_DB_HOST: 'p' };

describe('`keys` with the environment backend', () => {
  let directory: string;
  const warnings: string[] = [];
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-environment-'));
    await mkdir(join(directory, 'conf.d'));
    await mkdir(join(directory, 'templates'));
    warnings.length = 0;
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  const render = async (template: string, fields: string, ...argv: string[]) => {
    await writeFile(join(directory, 'templates/t'), template);
    await writeFile(join(directory, 'conf.d/r.toml'), `[template]\nsrc = "t"\ndest = "${directory}/out"\n${fields}`);
    const printed: string[] = [];
    const code = await runConfd(
      ['--confdir', directory, '--backend', 'env', ...(argv.length === 0 ? ['--stdout'] : argv)],
      new AbortController().signal,
      {
        environment,
        log: { ...silentLogger, warn: (_, message) => void warnings.push(message) },
        print: (text) => void printed.push(text),
        printBytes: (bytes) => void printed.push(Buffer.from(bytes).toString()),
      },
    );
    return `${code} ${printed.join('')}`;
  };

  it.each(['DB_HOST', '/db_host', '/DB_HOST', '/db/host', '/db', 'db', '/d', '/Db_Ho', '/'])(
    'matches DB_HOST by name prefix, as confd does: %s',
    async (key) => {
      expect(await render('{{getv "/db/host"}}', `keys = ["${key}"]\nmin_keys = 1`)).toBe('0 h');
      expect(warnings).toEqual([]);
    },
  );

  it.each(['/host', '/db/host/x', '/db_host_x', '/max'])('does not match DB_HOST: %s', async (key) => {
    expect(await render('{{getv "/db/host"}}', `keys = ["${key}"]`)).toBe('1 ');
  });

  it('matches names that contain an underscore, and strips the prefix', async () => {
    expect(await render('{{getv "/max_conns"}}', 'keys = ["MAX_CONNS", "/max_conns"]')).toBe('0 9');
    expect(await render('{{getv "/db/host"}}', 'keys = ["DB_HOST"]\nprefix = "/prod"')).toBe('0 p');
    expect(await render('{{range gets "/*/*"}}{{.Key}}{{end}}', 'keys = ["DB_HOST"]')).toBe('0 /db/host');
  });

  it('does not warn about an unset environment variable', async () => {
    const template = '{{getv "/db/port" "5432"}}{{range gets "/db/replicas/*"}}{{end}}';
    const fields = 'keys = ["DB_HOST", "DB_PORT", "DB_REPLICAS_A"]';
    expect(await render(template, fields)).toBe('0 5432');
    expect(await render(template, fields, '--check-config')).toBe('0 1 template: no errors found\n');
    expect(warnings).toEqual([]);
    expect(await render('{{getv "/port" "5432"}}', fields)).toBe('0 5432');
    expect(warnings).toEqual([expect.stringContaining('add "/port" to "keys"')]);
  });
});

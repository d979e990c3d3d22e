import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../../../client/index.ts';
import { putMany } from '../../put-many.ts';
import { rosterctl } from '../../run-ctl.ts';
import { type Store, tieredStores } from '../../stores.ts';
import { createTempDirFactory } from '../../temp-dirs.ts';

/** Tests rosterctl diff and config show against Roster and etcd. */
describe.each(tieredStores)('comparing configurations on %s', (_name, start) => {
  let store: Store;
  let client: Client;
  const makeTempDir = createTempDirFactory();
  const ctl = (...args: string[]) => rosterctl(args, { env: { ETCDCTL_ENDPOINTS: store.endpoint } });
  const currentRevision = async () => (await client.range({ key: 'x' })).header!.revision;
  const toKeyValues = (values: Record<string, string>) =>
    Object.entries(values).map(([key, value]) => ({ key, value }));

  beforeAll(async () => {
    store = await start();
    client = new Client({ endpoints: [store.endpoint], timeoutMs: 30_000 });
    await putMany(
      client,
      toKeyValues({
        '/config/common/level': 'info',
        '/config/common/region': 'eu',
        '/config/prod/debug': '1',
        '/config/prod/host': 'db1',
        '/config/prod/port': '80',
        '/config/production/x': 'neighbour',
        '/config/web/level': 'warn',
        '/config/web/staging/level': 'debug',
        '/config/web/workers': '4',
        '/config/test/host': 'db1',
        '/config/test/port': '8080',
        '/config/test/text': 'one\ntwo\n',
      }),
    );
  });
  afterAll(async () => {
    client?.close();
    await store?.stop();
  });

  it('compares two prefixes and uses the same exit codes as diff(1)', async () => {
    expect(await ctl('diff', '/config/prod', '/config/test/')).toEqual({
      code: 1,
      stdout: [
        '--- /config/prod/',
        '+++ /config/test/',
        '',
        '- debug  "1"',
        '~ port',
        '    "80" -> "8080"',
        '+ text  "one\\ntwo\\n"',
        '',
        '1 added, 1 changed, 1 removed, 1 unchanged',
        '',
      ].join('\n'),
      stderr: '',
    });
    expect(await ctl('diff', '/config/prod', '/config/prod/')).toEqual({ code: 0, stdout: '', stderr: '' });
    expect(await ctl('diff', '/none', '/nothing')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('no keys'),
    });
    const { code, stdout } = await ctl('diff', '/config/prod', '/config/test', '-w', 'json');
    expect({ code, rows: JSON.parse(stdout) }).toEqual({
      code: 1,
      rows: [
        { change: '-', key: 'debug', from: '1', to: null },
        { change: '~', key: 'port', from: '80', to: '8080' },
        { change: '+', key: 'text', from: null, to: 'one\ntwo\n' },
      ],
    });
    expect((await ctl('diff', '/config/prod', '/config/prod', '-w', 'json')).stdout).toBe('[]\n');
    const names = await ctl('diff', '/config/prod', '/config/test/', '--keys-only');
    expect(names.stdout).toContain('\n\n- debug\n~ port\n+ text\n\n');
  });

  it('fits in 80 columns', async () => {
    await client.put('/long/a/key', `${'x'.repeat(300)}1${'y'.repeat(300)}`);
    await client.put('/long/b/key', `${'x'.repeat(300)}2${'y'.repeat(300)}`);
    const { stdout } = await ctl('diff', '/long/a', '/long/b');
    expect(stdout).toContain('at byte 288 of 601 -> 601:');
    expect(Math.max(...stdout.split('\n').map((line) => line.length))).toBeLessThanOrEqual(80);
  });

  it('compares a prefix at two revisions', async () => {
    const first = await currentRevision();
    await client.put('/r/a', '1');
    const second = await currentRevision();
    await client.put('/r/a', '2');
    const header = (from: string, to: string) => `--- /r/${from}\n+++ /r/${to}\n\n`;
    expect((await ctl('diff', '/r/', '--rev1', `${first}`)).stdout).toBe(
      `${header(` at revision ${first}`, '')}+ /r/a  "2"\n\n1 added, 0 changed, 0 removed, 0 unchanged\n`,
    );
    expect((await ctl('diff', '/r/', '--rev1', `${first}`, '--rev2', `${second}`)).stdout).toContain(
      `${header(` at revision ${first}`, ` at revision ${second}`)}+ /r/a  "1"\n`,
    );
    expect(await ctl('diff', '/r/', '--rev1', '99999')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('revision 99999 does not exist yet'),
    });
  });

  it('compares a prefix with a directory', async () => {
    const path = await makeTempDir({ host: 'db1', port: '81', debug: '1' });
    expect(await ctl('diff', '--dir', path, '/config/prod/')).toEqual({
      code: 1,
      stdout: `--- /config/prod/\n+++ ${path}\n\n~ port\n    "80" -> "81"\n\n0 added, 1 changed, 0 removed, 2 unchanged\n`,
      stderr: '',
    });
  });

  it('exits with 2 on any error, because 1 means that differences were found', async () => {
    const collectExitCodes = async (...lines: string[][]) =>
      Promise.all(lines.map(async (line) => (await ctl(...line)).code));
    expect(
      await collectExitCodes(['diff'], ['diff', '/a'], ['diff', '/a', '/b', '/c'], ['diff', '/a', '/b', '--wrong']),
    ).toEqual([2, 2, 2, 2]);
    expect(await collectExitCodes(['diff', '--dir', '/none', '/a'], ['diff', '/a', '/b', '-w', 'table'])).toEqual([
      2, 2,
    ]);
  });

  it('config show merges layers and shows the origin of each value', async () => {
    const layers = ['/config/common', '/config/web/', '/config/web/staging/'];
    expect(await ctl('config', 'show', ...layers)).toEqual({
      code: 0,
      stdout: 'level = "debug"\nregion = "eu"\nworkers = "4"\n',
      stderr: '',
    });
    expect((await ctl('config', 'show', ...layers, '--origin')).stdout).toBe(
      [
        'level = "debug"',
        '    /config/web/staging/, overrides /config/web/, /config/common/',
        'region = "eu"',
        '    /config/common/',
        'workers = "4"',
        '    /config/web/',
        '',
      ].join('\n'),
    );
    expect(JSON.parse((await ctl('config', 'show', ...layers, '--origin', '-w', 'json')).stdout)).toMatchObject({
      level: { value: 'debug', origin: '/config/web/staging/', overrides: ['/config/web/', '/config/common/'] },
    });
    expect(JSON.parse((await ctl('config', 'show', ...layers, '-w', 'json')).stdout)).toEqual({
      level: 'debug',
      region: 'eu',
      workers: '4',
    });
    expect((await ctl('config', 'show', ...layers, '--origin', '-w', 'table')).stdout).toMatch(
      /\| +region \| +"eu" \|/,
    );
    expect((await ctl('config', 'show')).code).toBe(128);
  });
});

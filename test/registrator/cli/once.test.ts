import { EventEmitter } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { runRegistrator } from '../../../registrator/cli/cli.ts';
import { freePort } from '../../support/ports.ts';
import { createRecordingLog, type RunningStore, startStore } from '../store.ts';

describe('--once exit status', () => {
  let store: RunningStore;
  let directory: string;

  beforeAll(async () => {
    store = await startStore();
  });
  afterAll(() => store?.stop());
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'roster-once-'));
  });
  afterEach(() => rm(directory, { recursive: true, force: true }));

  async function runAgent(files: string, ...extraFlags: string[]) {
    let output = '';
    const writeError = (text: string): void => {
      output += text;
    };
    const log = createRecordingLog();
    const args = ['--no-docker', '--endpoints', store.endpoint, '--ip', '127.0.0.1', '--files', files, ...extraFlags];
    const status = await runRegistrator(args, { env: {}, signals: new EventEmitter(), log, writeError });
    return { status, output, last: log.lines.at(-1) };
  }
  const incomplete = 'error some services were not registered; see the preceding log entries for details';

  it('is 0 if every service is registered', async () => {
    await writeFile(join(directory, 'a.toml'), '[[service]]\nname = "a"\nport = 1\n');
    expect(await runAgent(directory, '--once')).toMatchObject({ status: 0, output: '' });
  });

  it.each(['--once', '--dry-run'])('is 1 with %s if the directory does not exist', async (flag) => {
    expect(await runAgent(join(directory, 'typo'), flag)).toEqual({
      status: 1,
      output: expect.stringMatching(/^error: cannot read the service file directory: ENOENT.*typo'\n$/),
      last: undefined,
    });
  });

  it.each([[['--once']], [[]]])('is 2 with %j if the path is a file instead of a directory', async (flags) => {
    const file = join(directory, 'a.toml');
    await writeFile(file, '[[service]]\nname = "a"\nport = 1\n');
    expect(await runAgent(file, ...flags)).toEqual({
      status: 2,
      output: `error: --files: "${file}" is not a directory\n`,
      last: undefined,
    });
  });

  it.each([
    ['a definition is invalid', '[[service]]\nname = "a"\nport = 1\n[[service]]\nname = "b"\nport = "two"\n'],
    ['a file cannot be parsed', '[[service\n'],
    ['two services have the same ID', '[[service]]\nname = "a"\nport = 1\nid = "x"\n'],
  ])('is 1 if %s', async (_, text) => {
    await writeFile(join(directory, 'a.toml'), text);
    await writeFile(join(directory, 'b.toml'), '[[service]]\nname = "a"\nport = 2\nid = "x"\n');
    expect(await runAgent(directory, '--once')).toEqual({ status: 1, output: '', last: incomplete });
  });

  it('is 1 if a check fails, unless the layout records health state', async () => {
    const text = `[[service]]\nname = "a"\nport = ${await freePort()}\ncheck = { tcp = true }\n`;
    await writeFile(join(directory, 'a.toml'), text);
    expect(await runAgent(directory, '--once')).toEqual({ status: 1, output: '', last: incomplete });
    expect(await runAgent(directory, '--once', '--layout', 'json')).toMatchObject({ status: 0 });
  });
});

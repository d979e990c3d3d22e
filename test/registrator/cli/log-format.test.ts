import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { rosterMain } from '../../support/roster.ts';
import { type RunningStore, startStore } from '../store.ts';

describe('agent log output', () => {
  let store: RunningStore;
  let directory: string;

  beforeAll(async () => {
    store = await startStore();
    directory = await mkdtemp(join(tmpdir(), 'roster-log-form-'));
    await writeFile(join(directory, 'db.toml'), '[[service]]\nname = "db"\nport = 5432\n');
  });
  afterAll(async () => {
    await store?.stop();
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
  });

  async function captureLog(...flags: string[]): Promise<string[]> {
    const source = ['--no-docker', '--files', directory, '--ip', '10.0.0.9', '--once'];
    const args = [rosterMain, 'registrator', '--endpoints', store.endpoint, ...source, ...flags];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'pipe'] });
    let text = '';
    child.stderr.setEncoding('utf8').on('data', (part) => {
      text += part;
    });
    const status = await new Promise((resolve) => child.once('close', resolve));
    expect({ status, text }).toMatchObject({ status: 0 });
    return text.split('\n').filter(Boolean);
  }

  it('uses the same format as the server and the renderer', async () => {
    const lines = (await captureLog()).map((line) => JSON.parse(line));
    const expectedFields = { level: 'info', ts: expect.stringMatching(/^\d{4}-.*Z$/), msg: expect.any(String) };
    expect(lines.length).toBeGreaterThan(0);
    expect(lines).toEqual(lines.map(() => expect.objectContaining(expectedFields)));
    expect(lines.filter((line) => 'time' in line || 'pid' in line)).toEqual([]);
  });

  it('is plain text with --log-format console', async () => {
    expect(await captureLog('--log-format', 'console')).toContainEqual(
      expect.stringMatching(/^\S+Z info service up name="db"/),
    );
  });

  it.each(['error', 'fatal', 'panic', 'silent'])('omits info messages with --log-level %s', async (level) => {
    expect(await captureLog('--log-level', level)).toEqual([]);
  });
});

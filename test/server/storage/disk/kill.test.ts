import { spawn } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { recover } from '../../../../core/log/recover.ts';
import { LogFiles } from '../../../../server/storage/disk/log-files.ts';
import { entry, formatEntries, runToCompletion } from '../../../core/log/harness.ts';
import { scaleRuns } from '../../../support/tier.ts';

/** Repeatedly kills a process while it is appending. `npm run test:slow` builds the code that the process runs. */

const dist = fileURLToPath(new URL('../../../../dist', import.meta.url));
const KILLS = scaleRuns(6);

/** Keeps four appends in flight and prints each acknowledged index. */
const CHILD_SCRIPT = `
import { writeSync } from 'node:fs';
import { createWal, openWal } from '${dist}/core/log/open.js';
import { recover } from '${dist}/core/log/recover.js';
import { LogFiles } from '${dist}/server/storage/disk/log-files.js';
const disk = new LogFiles(process.argv[1]);
const steps = recover(disk);
let step;
do step = steps.next(); while (!step.done);
const found = step.value;
const options = { segmentBytes: 65536 };
const identity = { clusterId: 1n, memberId: 2n, nonce: 3n };
const data = (index) => new Uint8Array(20).map((_, i) => (index * 31 + 7 + i) & 0xff);
function opened(error, wal) {
  if (error) throw error;
  const next = () => {
    const index = wal.lastIndex + 1;
    wal.append([{ index, term: 1, type: 0, data: data(index) }], undefined, (failure) => {
      if (failure) throw failure;
      writeSync(1, index + '\\n');
      if (index % 50 === 0) wal.release(index - 500 > 0 ? index - 500 : 0);
      next();
    });
  };
  for (let i = 0; i < 4; i++) next();
}
if (found.kind === 'damaged') throw new Error(found.message);
if (found.kind === 'empty') createWal(disk, found, identity, options, opened);
else openWal(disk, found, options, opened);
`;

/** Runs the script and kills it after it has acknowledged `count` appends. Returns the last acknowledged index. */
function runAndKill(directory: string, count: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, ['--input-type=module', '-e', CHILD_SCRIPT, directory]);
    let stdout = '';
    let stderr = '';
    child.stdout.on('data', (chunk: Buffer) => {
      stdout += chunk.toString();
      if (stdout.split('\n').length > count) child.kill('SIGKILL');
    });
    child.stderr.on('data', (chunk: Buffer) => {
      stderr += chunk.toString();
    });
    child.on('error', reject);
    child.on('close', (_code, signal) => {
      if (signal !== 'SIGKILL') reject(new Error(`the program ended by itself: ${stderr}`));
      // The kill may have truncated the last line.
      else resolve(Number(stdout.split('\n').at(-2)));
    });
  });
}

describe.runIf(fs.existsSync(join(dist, 'server/storage/disk/log-files.js')))(
  'the log of a process killed while appending',
  () => {
    let directory: string;
    beforeAll(() => {
      directory = fs.mkdtempSync(join(tmpdir(), 'roster-kill-'));
    });
    afterAll(() => fs.rmSync(directory, { recursive: true, force: true }));

    it('keeps every acknowledged entry', async () => {
      let previousLastIndex = 0;
      for (let i = 0; i < KILLS; i++) {
        const acknowledged = await runAndKill(directory, 1 + i * 40);
        expect(acknowledged).toBeGreaterThan(previousLastIndex);
        const found = runToCompletion(recover(new LogFiles(directory)));
        if (found.kind !== 'recovered') throw new Error(`found ${JSON.stringify(found)}`);
        expect(found.lastIndex).toBeGreaterThanOrEqual(acknowledged);
        expect(formatEntries(found.entries)).toEqual(formatEntries(found.entries.map(({ index }) => entry(index, 1))));
        expect(found.firstIndex).toBeLessThanOrEqual(Math.max(1, acknowledged - 499));
        previousLastIndex = found.lastIndex;
      }
    });
  },
);

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { runTls } from '../../../../server/programs/tls/command.ts';

/** Creates a temporary directory that is removed when the test finishes. */
export function createDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'roster-setup-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Creates CAs with bundles for member `a` and user `root`. */
export async function createPki(addresses = '10.0.0.1') {
  const directory = createDirectory();
  const tls = (line: string) => runTls([...line.split(' '), '--dir', directory]);
  for (const line of ['ca', `member a=${addresses}`, 'client root']) await tls(line);
  return { tls, path: (name: string) => join(directory, name) };
}

import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DEFAULT_PAGE, readMaintenancePage } from '../../../confd/proxies/includes/maintenance-page.ts';

it('reports a dangling link, but not a page that does not exist', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'roster-page-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  expect(await readMaintenancePage(directory)).toEqual({ html: DEFAULT_PAGE });
  await symlink('gone.html', join(directory, 'maintenance.html'));
  expect(await readMaintenancePage(directory)).toEqual({
    html: DEFAULT_PAGE,
    problem: expect.stringContaining('ENOENT'),
  });
});

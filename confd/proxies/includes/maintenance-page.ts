/** The page that a route shows while its service is in maintenance. */
import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { MAINTENANCE_PAGE_NAME, readInclude } from './include-files.ts';

/** HAProxy needs the whole response to fit in one buffer of 16 KiB. */
const PAGE_BYTES_MAX = 12 * 1024;

export const MAINTENANCE_TYPE = 'text/html; charset=utf-8';
export const MAINTENANCE_HEADERS = { 'Retry-After': '60', 'Cache-Control': 'no-store' } as const;

export const DEFAULT_PAGE = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Down for maintenance</title>
<style>
  :root { color-scheme: light dark; font: 1.125rem/1.5 system-ui, sans-serif; }
  body { max-width: 30rem; margin: 25vh auto 0; padding: 0 1.5rem; }
</style>
<h1>Down for maintenance</h1>
<p>This site is temporarily unavailable because of planned work. Please try again later.</p>
</html>`;

export interface MaintenancePage {
  readonly html: string;
  /** Why the operator's page is not in use. */
  readonly problem?: string;
}

/** Never rejects. `directory` holds the include files. */
export async function readMaintenancePage(directory: string): Promise<MaintenancePage> {
  const path = join(directory, MAINTENANCE_PAGE_NAME);
  // A directory that cannot be read is reported with the include files.
  if (!(await lstat(path).catch(() => undefined))) return { html: DEFAULT_PAGE };
  try {
    const html = await readInclude(path);
    if (html === '' || Buffer.byteLength(html) > PAGE_BYTES_MAX) throw new Error('expected 1 byte to 12 KiB of HTML');
    return { html };
  } catch (error) {
    return { html: DEFAULT_PAGE, problem: `${path}: ${toErrorMessage(error)}; using the built-in page` };
  }
}

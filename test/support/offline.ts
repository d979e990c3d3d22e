import { existsSync } from 'node:fs';
import type { TestContext } from 'vitest';
import { DOWNLOADS } from './download-cache.mjs';

type Download = keyof typeof DOWNLOADS;

/** Environment variables that make npm use only its cache. */
export const NPM_OFFLINE_ENV = {
  npm_config_offline: 'true',
  npm_config_audit: 'false',
  npm_config_update_notifier: 'false',
} as const;

function findSkipReason(download: Download): string | undefined {
  if (existsSync(DOWNLOADS[download])) return undefined;
  const reason = `${DOWNLOADS[download]} is missing: node test/support/downloads.mjs`;
  if (process.env.ROSTER_REQUIRE_PEERS) throw new Error(reason);
  return reason;
}

/** Returns the path to a download. If it is missing, skips the test, or fails it if ROSTER_REQUIRE_PEERS is set. */
export function requireDownload(context: Pick<TestContext, 'skip'>, download: Download): string {
  const reason = findSkipReason(download);
  if (reason !== undefined) context.skip(reason);
  return DOWNLOADS[download];
}

/** Like {@link requireDownload}, but for use outside a test. Returns undefined if the download is missing. */
export function findDownload(download: Download): string | undefined {
  const reason = findSkipReason(download);
  if (reason === undefined) return DOWNLOADS[download];
  process.stderr.write(`skipping tests: ${reason}\n`);
  return undefined;
}

import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** The output directory of `npm run package` for this architecture. */
export const releaseDir = join(root, 'release', `linux-${process.arch}`);

/** Returns the reason that no up-to-date executable is available, or undefined. */
function findSkipReason(): string | undefined {
  const file = join(releaseDir, 'roster');
  if (!existsSync(file)) return `${file} is missing: npm run package`;
  const chunks = join(root, 'dist/chunks');
  const built = Math.max(...readdirSync(chunks).map((name) => statSync(join(chunks, name)).mtimeMs));
  return statSync(file).mtimeMs < built ? `${file} is older than the sources: npm run package` : undefined;
}

/**
 * Returns the path to the executable. If it is missing or out of date, prints instructions and returns undefined, or
 * throws if ROSTER_REQUIRE_PEERS is set.
 */
export function findExecutable(): string | undefined {
  const reason = findSkipReason();
  if (reason === undefined) return join(releaseDir, 'roster');
  if (process.env.ROSTER_REQUIRE_PEERS) throw new Error(reason);
  process.stderr.write(`skipping tests: ${reason}\n`);
  return undefined;
}

import { execFileSync } from 'node:child_process';
import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));

/** Returns the checked-out commit, or '' if the sources are not a Git checkout. */
export function readCurrentCommit() {
  try {
    const options = { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] };
    const [topLevel, id] = execFileSync('git', ['rev-parse', '--show-toplevel', '--short=7', 'HEAD'], options).split(
      '\n',
    );
    return relative(topLevel, root) === '' ? id : '';
  } catch {
    return '';
  }
}

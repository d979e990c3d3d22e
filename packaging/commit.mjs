import { execFileSync } from 'node:child_process';
import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));

/** Returns the checked-out commit, or '' if the sources are not a Git checkout. */
export function currentCommit() {
  try {
    const options = { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] };
    const [folder, id] = execFileSync('git', ['rev-parse', '--show-toplevel', '--short=7', 'HEAD'], options).split(
      '\n',
    );
    return relative(folder, root) === '' ? id : '';
  } catch {
    return '';
  }
}

/** Generates V8 code caches for the binary's modules. */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const COMPILER = fileURLToPath(new URL('compiler.cjs', import.meta.url));
/** Makes the caches reproducible. V8 ignores these flags when it checks whether a cache matches the process. */
const V8_FLAGS = ['--predictable', '--random-seed=1'];

/**
 * Writes a cache next to each script in `modules`. `node` is the Node.js executable to embed. `emulator` is the command
 * prefix for running binaries of another architecture, and is empty for native builds.
 */
export function generateCodeCaches({ modules, node, nodeFlags, emulator }) {
  const [program, ...args] = [...emulator, node, ...nodeFlags, ...V8_FLAGS, COMPILER, modules];
  execFileSync(program, args, { env: { PATH: process.env.PATH }, stdio: ['ignore', 'ignore', 'inherit'] });
}

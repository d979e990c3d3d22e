/** `npm run surface -- COMMIT...`: records the surface of released commits. Pass the oldest commit first. */
import { fileURLToPath } from 'node:url';
import { runnerImport } from 'vite';

const commits = process.argv.slice(2);
if (commits.length === 0) throw new Error('usage: npm run surface -- COMMIT...');
// Node.js 20 cannot load TypeScript itself.
const { module } = await runnerImport(fileURLToPath(new URL('recorder.ts', import.meta.url)));
for (const commit of commits) await module.recordRelease(commit);

/** `npm run surface`: records the surface of the last released version. */
import { fileURLToPath } from 'node:url';
import { runnerImport } from 'vite';

// Node.js 20 cannot load TypeScript itself.
const { module } = await runnerImport(fileURLToPath(new URL('recorder.ts', import.meta.url)));
await module.recordLastRelease();

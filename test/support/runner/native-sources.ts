import { readFileSync } from 'node:fs';

const { include } = JSON.parse(readFileSync('tsconfig.build.json', 'utf8')) as { include: string[] };
const canStripTypes = 'typescript' in process.features && process.features.typescript !== false;
const root = process.cwd().replace(/[$()*+.?[\\\]^{|}]/g, '\\$&');

/**
 * The source files that Node.js loads itself, if it can strip their types. Vite turns every use of an import into a
 * getter call, which costs the tests a quarter of their CPU time. `vi.mock` cannot replace what these files import.
 */
export const NATIVE_SOURCES = canStripTypes ? [new RegExp(`${root}/(?:${include.join('|')})/`)] : [];

import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Content, toFilePath } from './content.ts';
import { readFile } from './repository.ts';

const MERMAID = fileURLToPath(new URL('node_modules/mermaid/dist', import.meta.url));

/** Replaces `directory` with the source tree that VitePress builds. */
export function stageContent({ pages, files }: Content, directory: string): void {
  const write = (path: string, data: string | Buffer): void => {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), data);
  };
  rmSync(directory, { recursive: true, force: true });
  for (const [path, { markdown }] of pages) write(path, markdown);
  for (const path of files) write(`public/${toFilePath(path)}`, readFile(path));
  write('public/icon.svg', readFile('console/icon.svg'));
  // Mermaid's own bundle is already split by diagram type, and bundling it again is slow.
  for (const path of ['mermaid.esm.min.mjs', 'chunks']) {
    const filter = (name: string): boolean => !name.endsWith('.map') && !name.endsWith('/chunks/esm');
    cpSync(join(MERMAID, path), join(directory, 'public/mermaid', path), { recursive: true, filter });
  }
}

/** `npm run reference`: rewrites the generated reference and the JSON Schemas. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { generateReference, listGeneratedPaths } from './reference.ts';

const { files, entries } = await generateReference();
for (const path of listGeneratedPaths()) await rm(path);
for (const { path, text } of files) {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text);
}
console.log(`wrote ${files.length} files with ${entries.length} entries`);

/**
 * The console's built assets (`npm run build`), read once and cached in memory along with their compressed variants.
 * Only files found at load time are served, which rules out path traversal.
 */
import type { Context } from 'hono';
import { listPackageFiles, readPackageFile } from '../config/package-files.ts';

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
  woff2: 'font/woff2',
};

const ENCODINGS = [
  ['br', '.br'],
  ['gzip', '.gz'],
] as const;

const ASSETS_DIRECTORY = 'dist/console';

export class Assets {
  #files: Promise<ReadonlyMap<string, Buffer>> | undefined;

  /** Returns the file at `path`, or undefined if there is none. */
  async serve(c: Context, path: string): Promise<Response | undefined> {
    this.#files ??= readFiles();
    const files = await this.#files;
    const plain = files.get(path);
    const type = CONTENT_TYPES[path.slice(path.lastIndexOf('.') + 1)];
    if (plain === undefined || type === undefined) return undefined;
    const accepted = c.req.header('accept-encoding') ?? '';
    const [encoding, suffix] =
      ENCODINGS.find(([name, extension]) => accepted.includes(name) && files.has(path + extension)) ?? [];
    const body = suffix === undefined ? plain : files.get(path + suffix)!;
    return c.body(new Uint8Array(body), 200, {
      'Content-Type': type,
      'Content-Length': String(body.length),
      // All other files have content-hashed names.
      'Cache-Control': path === 'index.html' ? 'no-cache' : 'public, max-age=31536000, immutable',
      Vary: 'Accept-Encoding',
      ...(encoding === undefined ? {} : { 'Content-Encoding': encoding }),
    });
  }
}

async function readFiles(): Promise<ReadonlyMap<string, Buffer>> {
  const names = listPackageFiles(ASSETS_DIRECTORY);
  return new Map(
    await Promise.all(names.map(async (name) => [name, await readPackageFile(`${ASSETS_DIRECTORY}/${name}`)] as const)),
  );
}

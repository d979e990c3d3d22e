import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const root = fileURLToPath(new URL('../..', import.meta.url));

it('the code paths in docs/architecture.md reference only files that exist', () => {
  const page = readFileSync(join(root, 'docs/architecture.md'), 'utf8');
  const ways = [...page.matchAll(/^```files\n(.*?)^```$/gms)].map(([, lines]) =>
    lines!
      .trim()
      .split('\n')
      .flatMap((line) => {
        const [folder, ...files] = line.split(/ +/);
        return files.map((file) => join(folder!, file));
      }),
  );
  expect(ways).toHaveLength(8);
  for (const files of ways) expect(files.length).toBeGreaterThan(5);
  expect(ways.flat().filter((file) => !existsSync(join(root, file)))).toEqual([]);
});

it.each(['CONTRIBUTING.md', 'docs/architecture.md', 'docs/decisions.md'])(
  '%s mentions only paths that exist',
  (page) => {
    const text = readFileSync(join(root, page), 'utf8').replace(/^```.*?^```$/gms, '');
    const named = [...text.matchAll(/`([\w.-]+\/[\w./-]*\w)`/g)]
      .map(([, path]) => path!)
      .filter((path) => existsSync(join(root, path.split('/')[0]!)));
    expect(named.length).toBeGreaterThan(0);
    expect(named.filter((path) => !existsSync(join(root, path)))).toEqual([]);
  },
);

it('the layout in docs/architecture.md lists every top-level directory, and only directories that exist', () => {
  const page = readFileSync(join(root, 'docs/architecture.md'), 'utf8');
  const [, tree] = /^## Layout\n+```\n(.*?)^```$/ms.exec(page)!;
  const above: string[] = [];
  const found: string[] = [];
  for (const line of tree!.trimEnd().split('\n')) {
    const [, indent, names] = /^( *)((?:[\w.-]+(?:\/|\.ts),? ?)+)/.exec(line) ?? [];
    // Skip lines that continue the previous entry's description.
    if (names === undefined) continue;
    above.length = indent!.length / 2;
    for (const name of names.trim().split(' ')) found.push(join(...above, name));
    above.push(names.trim().split(' ')[0]!);
  }
  const files = execFileSync('git', ['ls-files', '--', ':!docs', ':!.*'], { cwd: root, encoding: 'utf8' }).split('\n');
  const top = new Set(files.filter((file) => file.includes('/')).map((file) => `${file.split('/')[0]}/`));
  expect(found).toEqual(expect.arrayContaining([...top]));
  expect(found.filter((path) => !existsSync(join(root, path)))).toEqual([]);
});

import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const root = fileURLToPath(new URL('../..', import.meta.url));

it('the code paths in docs/architecture.md reference only files that exist', () => {
  const page = readFileSync(join(root, 'docs/architecture.md'), 'utf8');
  const codePaths = [...page.matchAll(/^```files\n(.*?)^```$/gms)].map(([, lines]) =>
    lines!
      .trim()
      .split('\n')
      .flatMap((line) => {
        const [dir, ...files] = line.split(/ +/);
        return files.map((file) => join(dir!, file));
      }),
  );
  expect(codePaths).toHaveLength(14);
  for (const files of codePaths) expect(files.length).toBeGreaterThan(5);
  expect(codePaths.flat().filter((file) => !existsSync(join(root, file)))).toEqual([]);
});

it.each(['CONTRIBUTING.md', 'docs/architecture.md', 'docs/decisions.md'])(
  '%s mentions only paths that exist',
  (page) => {
    const text = readFileSync(join(root, page), 'utf8').replace(/^```.*?^```$/gms, '');
    const mentioned = [...text.matchAll(/`([\w.-]+\/[\w./-]*\w)`/g)]
      .map(([, path]) => path!)
      .filter((path) => existsSync(join(root, path.split('/')[0]!)));
    expect(mentioned.length).toBeGreaterThan(0);
    expect(mentioned.filter((path) => !existsSync(join(root, path)))).toEqual([]);
  },
);

it('the layout in docs/architecture.md lists every top-level directory, and only directories that exist', () => {
  const page = readFileSync(join(root, 'docs/architecture.md'), 'utf8');
  const [, tree] = /^## Layout\n+```\n(.*?)^```$/ms.exec(page)!;
  const ancestors: string[] = [];
  const listed: string[] = [];
  for (const line of tree!.trimEnd().split('\n')) {
    const [, indent, names] = /^( *)((?:[\w.-]+(?:\/|\.ts),? ?)+)/.exec(line) ?? [];
    // Skip lines that continue the previous entry's description.
    if (names === undefined) continue;
    ancestors.length = indent!.length / 2;
    for (const name of names.trim().split(' ')) listed.push(join(...ancestors, name));
    ancestors.push(names.trim().split(' ')[0]!);
  }
  const files = execFileSync('git', ['ls-files', '--', ':!docs', ':!.*'], { cwd: root, encoding: 'utf8' }).split('\n');
  const top = new Set(files.filter((file) => file.includes('/')).map((file) => `${file.split('/')[0]}/`));
  expect(listed).toEqual(expect.arrayContaining([...top]));
  expect(listed.filter((path) => !existsSync(join(root, path)))).toEqual([]);
});

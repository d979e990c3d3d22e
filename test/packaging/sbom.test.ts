import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { formatLicenseTitle, formatPackageName, readLicenseTitles, readSbom } from './sbom.ts';

interface LockedPackage {
  version: string;
  license: string;
}

const lockedPackages: Record<string, LockedPackage> = JSON.parse(readFileSync('package-lock.json', 'utf8')).packages;

function readFiles(directory: string, pattern: RegExp): string {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => pattern.test(name))
    .map((name) => readFileSync(`${directory}/${name}`, 'utf8'))
    .join('\n');
}

/** Returns the package paths named in the comments that the bundler puts before each module. */
function findCommentedPackages(): Set<string> {
  const { files } = JSON.parse(readFileSync('package.json', 'utf8')) as { files: string[] };
  const entries = files.filter((file) => /^dist\/.*\.(?:js|\{js,cjs\})$/.test(file));
  const code = [
    ...['dist/chunks', 'dist/threads'].map((directory) => readFiles(directory, /\.c?js$/)),
    ...entries
      .flatMap((file) => ['js', 'cjs'].map((suffix) => file.replace('{js,cjs}', suffix)))
      .map((file) => readFileSync(file, 'utf8')),
  ].join('\n');
  const comments = code.matchAll(/^\/\/(?:#region)? (?:\S*?\/)??((?:node_modules\/(?:@[^/]+\/)?[^/]+\/)+)\S+$/gm);
  return new Set(Array.from(comments, ([, path]) => path!.slice(0, -1)));
}

/** The console is minified, so its packages are derived from its source imports. */
function findConsoleImports(): Set<string> {
  const imports = readFiles('console', /\.tsx?$/).matchAll(/^import (?!type )[^;]*?'((?:@[\w-]+\/)?\w[\w-]*)[^']*';/gm);
  return new Set(Array.from(imports, ([, name]) => `node_modules/${name}`));
}

function formatLockedTitle(path: string): string {
  const { version, license } = lockedPackages[path]!;
  return `${path.split('node_modules/').at(-1)} ${version} (${license})`;
}

describe('npm tarball SBOM', () => {
  const sbom = readSbom('dist/roster.cdx.json');
  const packages = sbom.components.filter(({ type }) => type === 'library');

  it('lists exactly the packages bundled into the commands and worker threads, matching licenses.txt', () => {
    const titles = [...findCommentedPackages()].map(formatLockedTitle);
    // Only a worker thread bundles this package.
    expect(titles).toContain(formatLockedTitle('node_modules/yaml'));
    expect(readLicenseTitles('dist/licenses.txt').sort()).toEqual(titles.sort());
    const all = new Set([...titles, ...readLicenseTitles('dist/console/licenses.txt')]);
    expect(sbom.components.map(formatLicenseTitle).sort()).toEqual([...all].sort());
  });

  it("lists the console's packages and fonts", () => {
    const imported = [...findConsoleImports()].map(formatLockedTitle);
    expect(imported).toContain(formatLockedTitle('node_modules/preact'));
    expect(packages.map(formatLicenseTitle)).toEqual(expect.arrayContaining(imported));
    const fonts = readdirSync('console/styles/fonts').filter((name) => name.endsWith('.woff2'));
    expect(sbom.components.filter(({ type }) => type === 'file').map(formatPackageName)).toEqual(fonts);
  });

  it("records each package's locked version, license and package URL", () => {
    const known = Object.keys(lockedPackages).map(formatLockedTitle);
    expect(packages.map(formatLicenseTitle).filter((title) => !known.includes(title))).toEqual([]);
    for (const component of packages)
      expect(component.purl).toBe(`pkg:npm/${formatPackageName(component).replace(/^@/, '%40')}@${component.version}`);
  });

  it('describes this version, without a serial number or a timestamp', () => {
    expect(sbom).toMatchObject({ bomFormat: 'CycloneDX', specVersion: '1.5' });
    expect(sbom).not.toHaveProperty('serialNumber');
    expect(sbom.metadata).toEqual({
      component: expect.objectContaining({ purl: `pkg:npm/rosterd@${lockedPackages['']!.version}` }),
    });
  });
});

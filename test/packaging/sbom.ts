import { readFileSync } from 'node:fs';

export interface Component {
  'bom-ref': string;
  type: string;
  group?: string;
  name: string;
  version?: string;
  purl?: string;
  licenses: [{ license?: { id: string }; expression?: string }];
}

export interface Sbom {
  metadata: { component: Component };
  components: Component[];
}

export const readSbom = (path: string): Sbom => JSON.parse(readFileSync(path, 'utf8'));

/** Returns the package name including its scope, as in package.json. */
export const formatPackageName = ({ group, name }: Component): string =>
  group === undefined ? name : `${group}/${name}`;

/** Returns the first line of the component's entry in licenses.txt. */
export function formatLicenseTitle(component: Component): string {
  const [{ license, expression }] = component.licenses;
  return [formatPackageName(component), component.version, `(${license?.id ?? expression})`].filter(Boolean).join(' ');
}

export function readLicenseTitles(path: string): string[] {
  return readFileSync(path, 'utf8')
    .split(`\n${'-'.repeat(80)}\n\n`)
    .map((entry) => entry.split('\n')[0]!);
}

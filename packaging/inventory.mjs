/**
 * Records what the bundler included. `licenses.txt` and the SBOM are generated from the same components. Each component
 * has a CycloneDX `type`, a `name`, a `license` and a `notice`, and usually a `version` and a `purl`.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, isAbsolute, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('..', import.meta.url));
const SEPARATOR = `\n${'-'.repeat(80)}\n\n`;
const resolveInventoryPath = (name) => join(root, 'dist/.build', `${name}.json`);
const findPackageDirectory = (id) => /^[^\0]*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id.replaceAll('\\', '/'))?.[0];

export class Inventory {
  #packages = new Set();
  #sources = new Set();
  #extraComponents;

  /** `extraComponents` lists components that the bundler does not recognize as packages. */
  constructor(extraComponents = []) {
    this.#extraComponents = extraComponents;
  }

  /** Returns a bundler plugin that adds a bundle's contents to this inventory. */
  plugin() {
    const [packages, sources] = [this.#packages, this.#sources];
    return {
      name: 'inventory',
      generateBundle(_, bundle) {
        const included = Object.values(bundle).flatMap((chunk) => Object.keys(chunk.modules ?? {}));
        for (const directory of included.map(findPackageDirectory))
          if (directory !== undefined) packages.add(directory);
        // A module without code in the bundle can still supply an inlined constant.
        for (const id of this.getModuleIds())
          if (isAbsolute(id) && findPackageDirectory(id) === undefined) sources.add(relative(root, id.split('?')[0]));
      },
    };
  }

  get components() {
    return [...[...this.#packages].sort().map(describePackage), ...this.#extraComponents];
  }

  /** Saves the inventory for {@link readInventory}. */
  save(name) {
    mkdirSync(dirname(resolveInventoryPath(name)), { recursive: true });
    writeFileSync(
      resolveInventoryPath(name),
      JSON.stringify({ sources: [...this.#sources].sort(), components: this.components }),
    );
  }
}

/** Returns the `sources` and `components` of a bundle in `dist`, or undefined if it has not been built yet. */
export function readInventory(name) {
  return existsSync(resolveInventoryPath(name))
    ? JSON.parse(readFileSync(resolveInventoryPath(name), 'utf8'))
    : undefined;
}

/** Builds the component for the npm package in `directory`. */
export function describePackage(directory) {
  const { name, version, license } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  const files = readdirSync(directory).filter((file) => /^(?:licen[cs]e|notice)/i.test(file));
  const notice = readNotice(...files.map((file) => join(directory, file)));
  return { type: 'library', name, version, purl: formatNpmPurl(name, version), license, notice };
}

export const formatNpmPurl = (name, version) => `pkg:npm/${name.replace('@', '%40')}@${encodeURIComponent(version)}`;

export const readNotice = (...paths) => paths.map((path) => readFileSync(path, 'utf8').trim()).join('\n\n');

export const toBomRef = ({ purl, name }) => purl ?? name;

/** Deduplicates components and sorts them in an order that is independent of paths and locale. */
export function dedupeComponents(components) {
  const byReference = new Map(components.map((component) => [toBomRef(component), component]));
  return [...byReference.keys()].sort().map((reference) => byReference.get(reference));
}

/** Returns the contents of `licenses.txt`. */
export function formatLicenses(components) {
  const entries = dedupeComponents(components).map(({ name, version, license, notice }) => {
    const title = `${name}${version === undefined ? '' : ` ${version}`} (${license})`;
    return `${`${title}\n\n${notice}`.trim()}\n`;
  });
  return entries.join(SEPARATOR);
}

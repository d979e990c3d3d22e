/**
 * Generates the software bill of materials (CycloneDX JSON), which lets vulnerability scanners see bundled packages.
 */
import { readFileSync } from 'node:fs';
import { dedupeComponents, formatNpmPurl, toBomRef } from './inventory.mjs';

/** Scanners look for the suffix `.cdx.json`. */
export const SBOM_FILE = 'roster.cdx.json';

/** Omits the serial number and timestamp, so that the output is reproducible. */
export function formatSbom(components) {
  const { name, version, license } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
  const product = toCycloneDx({ type: 'application', name, version, purl: formatNpmPurl(name, version), license });
  const parts = dedupeComponents(components).map(toCycloneDx);
  const sbom = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: product },
    components: parts,
    dependencies: [{ ref: product['bom-ref'], dependsOn: parts.map((part) => part['bom-ref']) }],
  };
  return `${JSON.stringify(sbom, null, 2)}\n`;
}

function toCycloneDx(component) {
  const { type, name, version, purl, cpe, license } = component;
  if (typeof license !== 'string') throw new Error(`cannot list ${name} in the SBOM: it declares no SPDX license`);
  const [, group, shortName] = /^(?:(@[^/]+)\/)?(.*)$/.exec(name);
  const licenses = [/^[\w.-]+$/.test(license) ? { license: { id: license } } : { expression: license }];
  return { 'bom-ref': toBomRef(component), type, group, name: shortName, version, purl, cpe, licenses };
}

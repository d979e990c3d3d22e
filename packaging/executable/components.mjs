/** SBOM components for the native code in the standalone binary, which the bundler does not see. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describePackage, readNotice } from '../inventory.mjs';

const MODULES = fileURLToPath(new URL('../../node_modules', import.meta.url));
const LIBLMDB = join(MODULES, 'lmdb/dependencies/lmdb/libraries/liblmdb');
const LZ4 = join(MODULES, 'lmdb/dependencies/lz4/lib');

/** Reads a version from the three macros that define it in a C header. */
function readVersion(header, macro) {
  const pattern = new RegExp(`^#define ${macro}_(?:MAJOR|MINOR|PATCH|RELEASE)\\s+(\\d+)`, 'gm');
  const numbers = Array.from(readFileSync(header, 'utf8').matchAll(pattern), ([, number]) => number);
  if (numbers.length !== 3) throw new Error(`cannot find ${macro} in ${header}`);
  return numbers.join('.');
}

/**
 * `product` is the `vendor:product` pair from the CPE dictionary, which scanners use to identify software outside
 * package registries.
 */
function describeNative({ id, product, version, ...rest }) {
  const cpe = product && `cpe:2.3:a:${product}:${version}:*:*:*:*:*:*:*`;
  return { type: 'library', name: id, version, purl: `pkg:generic/${id}@${version}`, cpe, ...rest };
}

/** Lists Node.js, the packages in `addonDirectories`, and the libraries compiled into their addons. */
export function listNativeComponents({ nodeVersion, nodeDirectory, addonDirectories }) {
  const sources = ['lmdb', 'koffi', 'node-addon-api'].map((name) => join(MODULES, name));
  return [
    ...[...addonDirectories, ...sources].map(describePackage),
    describeNative({
      id: 'liblmdb',
      version: readVersion(join(LIBLMDB, 'lmdb.h'), 'MDB_VERSION'),
      license: 'OLDAP-2.8',
      notice: readNotice(join(LIBLMDB, 'COPYRIGHT'), join(LIBLMDB, 'LICENSE')),
    }),
    describeNative({
      id: 'lz4',
      product: 'lz4_project:lz4',
      version: readVersion(join(LZ4, 'lz4.h'), 'LZ4_VERSION'),
      license: 'BSD-2-Clause',
      notice: readNotice(join(LZ4, 'LICENSE')),
    }),
    describeNative({
      id: 'node',
      type: 'application',
      name: 'Node.js',
      product: 'nodejs:node.js',
      version: nodeVersion,
      license: 'MIT',
      // This file also contains the V8, OpenSSL and ICU licenses.
      notice: readNotice(join(nodeDirectory, 'LICENSE')),
    }),
  ];
}

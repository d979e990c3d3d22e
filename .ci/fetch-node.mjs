// usage: node .ci/fetch-node.mjs bundled|oldest
// Downloads that version of Node.js, and prints the directory of its program.
import { join } from 'node:path';
import { NODE_VERSION, OLDEST_NODE_VERSION } from '../packaging/executable/node-runtime.mjs';
import { resolveNodeDirectory } from '../packaging/executable/parts.mjs';

const version = process.argv[2] === 'oldest' ? OLDEST_NODE_VERSION : NODE_VERSION;
process.stdout.write(`${join(resolveNodeDirectory(version, process.arch), 'bin')}\n`);

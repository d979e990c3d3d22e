// Downloads the version of Node.js that the packages bundle, and prints the directory of its program.
import { join } from 'node:path';
import { NODE_VERSION } from '../packaging/executable/node-runtime.mjs';
import { resolveNodeDirectory } from '../packaging/executable/parts.mjs';

process.stdout.write(`${join(resolveNodeDirectory(NODE_VERSION, process.arch), 'bin')}\n`);

/**
 * Runs the loader against a directory instead of the standalone binary. If ROSTER_RECORD is set, saves each module's V8
 * code cache on exit. The new cache covers the functions that ran plus everything in the previous cache.
 */
const { readdirSync, readFileSync, writeFileSync } = require('node:fs');
const { join } = require('node:path');
const sea = require('node:sea');
const vm = require('node:vm');

const directory = process.env.ROSTER_MODULES;
Object.assign(sea, {
  isSea: () => true,
  getAssetKeys: () => readdirSync(directory, { recursive: true }),
  getRawAsset: (name) => new Uint8Array(readFileSync(join(directory, name))).buffer,
});

const scripts = new Map();
vm.Script = class extends vm.Script {
  constructor(text, options) {
    super(text, options);
    // Skip the unnamed scripts that the application itself creates.
    if (options !== undefined) scripts.set(options.filename, this);
  }
};
process.on('exit', () => {
  if (process.env.ROSTER_RECORD !== 'true') return;
  for (const [name, script] of scripts) writeFileSync(join(directory, `${name}.cache`), script.createCachedData());
});

require('./loader.cjs');

/**
 * Saves a V8 code cache for each script in a directory. Compiles every function instead of recording a workload,
 * because timing decides which functions a workload runs, and the binary must be reproducible.
 */
const { readdirSync, readFileSync, writeFileSync } = require('node:fs');
const { join } = require('node:path');
const v8 = require('node:v8');
const vm = require('node:vm');

const directory = process.argv[2];
const names = readdirSync(directory, { recursive: true }).filter((name) => name.endsWith('.js'));
for (const name of names.sort()) {
  const source = readFileSync(join(directory, name), 'latin1');
  v8.setFlagsFromString('--no-lazy');
  const script = new vm.Script(source, { filename: name });
  // A cache is valid only for the flags that are set when it is saved.
  v8.setFlagsFromString('--lazy');
  writeFileSync(join(directory, `${name}.cache`), script.createCachedData());
}

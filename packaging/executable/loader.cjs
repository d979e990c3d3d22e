/**
 * Bootstraps the standalone binary by loading its embedded CommonJS modules and native addons (see bundle.mjs). Each
 * module ships with a V8 code cache, which avoids most of the compile time.
 */
const vm = require('node:vm');
const path = require('node:path').posix;
const sea = require('node:sea');
const { debuglog } = require('node:util');

const names = new Set(sea.getAssetKeys());
const loaded = new Map();
/** NODE_DEBUG=roster logs whether V8 accepts the caches. V8 flags in NODE_OPTIONS can invalidate them. */
const debug = debuglog('roster');
const readAsset = (name) => Buffer.from(sea.getRawAsset(name));

/** `id` is the name of a module in the executable. */
function load(id) {
  let module = loaded.get(id);
  if (module !== undefined) return module.exports;
  module = { exports: {} };
  loaded.set(id, module);
  if (id.endsWith('.node')) loadAddon(id, module);
  else loadScript(id, module);
  return module.exports;
}

function loadScript(id, module) {
  const cachedData = names.has(`${id}.cache`) ? readAsset(`${id}.cache`) : undefined;
  // The modules are ASCII.
  const script = new vm.Script(readAsset(id).latin1Slice(), { filename: id, cachedData });
  debug(
    '%s: code cache %s',
    id,
    cachedData === undefined ? 'missing' : script.cachedDataRejected ? 'rejected' : 'accepted',
  );
  const requireFrom = (name) => {
    if (name.startsWith('.')) return load(path.join(path.dirname(id), name));
    return names.has(`modules/${name}.js`) ? load(`modules/${name}.js`) : require(name);
  };
  script.runInThisContext()(module.exports, requireFrom, module, process.execPath);
}

/**
 * The OS can only load shared libraries from files. Node.js provides an in-memory file, so nothing is written to disk.
 */
function loadAddon(id, module) {
  const vfs = require('node:vfs').create();
  vfs.mount();
  const file = path.join(vfs.mountPoint, path.basename(id));
  vfs.writeFileSync(file, readAsset(id));
  process.dlopen(module, file);
}

load('main.js');

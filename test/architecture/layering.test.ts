import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';

/** Checks every import against the layout in docs/architecture.md. */

const root = fileURLToPath(new URL('../..', import.meta.url));

/** Each component's layers, lowest first. A directory may only import from its own layer and lower layers. */
const LAYERS: Record<string, readonly string[]> = {
  server: ['config', 'transport', 'storage', 'member', 'api console', 'programs', 'main.ts'],
  registrator: [
    'request-error.ts service',
    'address health layouts',
    'definitions',
    'sources',
    'write',
    'catalog',
    'agent replication',
    'explain serve',
    'cli',
  ],
  client: [
    'options',
    'kv transport',
    'watch',
    'etcd mirror',
    'history live presence',
    'catalog registration secrets',
    'config',
    'recipes rollout',
    'app browser flags',
    'index.ts',
  ],
  ctl: ['context', 'input', 'connection output', 'changes', 'queries', 'etcdctl', 'commands', 'cli', 'main.ts'],
};

/** Cross-cutting suites in `test/`. Every other test directory mirrors the path of the code it tests. */
const SUITES = 'architecture compatibility conformance contract docs e2e fuzz simulation support'.split(' ');

/** What each component may import besides itself. A file belongs to the component with the longest matching path. */
const ALLOWED_IMPORTS: Record<string, readonly string[]> = {
  'core/util': [],
  'core/errors.ts': [],
  'core/wire': ['core/util', 'core/errors.ts'],
  'core/raft': ['core/wire', 'core/util', 'core/errors.ts'],
  'core/log': ['core/wire', 'core/util', 'core/errors.ts'],
  'core/mvcc': ['core/wire', 'core/util', 'core/errors.ts'],
  'core/watch': ['core/mvcc', 'core/wire', 'core/util', 'core/errors.ts'],
  'core/lease': ['core/mvcc', 'core/wire', 'core/util', 'core/errors.ts'],
  'core/v2': ['core/lease', 'core/mvcc', 'core/wire', 'core/util', 'core/errors.ts'],
  'core/membership': ['core/mvcc', 'core/raft', 'core/wire', 'core/util', 'core/errors.ts'],
  'core/auth': ['core/mvcc', 'core/wire', 'core/util', 'core/errors.ts'],
  // The contract between the node and the state machine that it drives.
  'core/machine': ['core/raft', 'core/v2', 'core/wire', 'core/util', 'core/errors.ts'],
  // RPC metadata shared by servers and clients.
  'core/rpc': ['core/auth', 'core/wire', 'core/util', 'core/errors.ts'],
  'core/apply': [
    'core/machine',
    'core/rpc',
    'core/auth',
    'core/raft',
    'core/membership',
    'core/lease',
    'core/watch',
    'core/v2',
    'core/mvcc',
    'core/wire',
    'core/util',
    'core/errors.ts',
  ],
  'core/node': ['core/machine', 'core/apply', 'core/raft', 'core/log', 'core/wire', 'core/util', 'core/errors.ts'],

  // Access to the host system.
  'lib/host': ['core/util', 'core/errors.ts'],
  'lib/host/docker': ['lib/host'],
  // Runs, signals and stops child processes.
  'lib/process': ['lib/host'],
  // Flags, environment variables and connection settings shared by all commands.
  'lib/flags': ['lib/host', 'core/util'],
  'lib/cli': ['lib/flags', 'lib/host', 'core/util'],
  // The HTTP listener shared by the agent and the renderer.
  'lib/http': ['lib/host'],
  // Strings that may contain arbitrary bytes, with Go's string semantics.
  'lib/text': ['core/util'],
  'lib/go-template': ['lib/text', 'core/util'],
  // User-authored formats shared by all commands: YAML, TOML and JSON.
  'lib/formats': ['lib/text', 'lib/host', 'core/util'],
  'lib/formats/schema': ['lib/formats', 'core/util'],
  // Records that components exchange through the store. The web console uses them too.
  model: [],

  // Shared by the client and the server.
  'lib/grpc/framing': ['core/errors.ts'],
  // A generic gRPC server, independent of the store.
  'lib/grpc/http2': ['core/util'],
  'lib/grpc/call': ['core'],
  'lib/grpc/server': ['lib/grpc/framing', 'lib/grpc/call', 'lib/grpc/http2', 'core'],

  // Runs in a browser.
  'client/browser': ['client/options'],
  'client/options': ['core/util'],
  client: [
    'client/options',
    'model',
    'lib/flags/duration.ts',
    'lib/formats/schema',
    'lib/grpc/framing',
    'lib/host',
    'core/rpc',
    'core/wire',
    'core/util',
    'core/errors.ts',
  ],

  // Shared by the agent and `roster exec`.
  'client/flags': [
    'client/etcd',
    'client/transport',
    'model',
    'lib/cli',
    'lib/flags',
    'lib/host',
    'core/util',
    'core/errors.ts',
  ],
  'health-checks': ['client/transport/grpc', 'model', 'lib/host', 'lib/process'],
  // Runs without an agent.
  exec: ['health-checks', 'client', 'model', 'lib/cli', 'lib/flags', 'lib/host', 'lib/process', 'core/util'],

  'server/config': ['lib/flags', 'lib/formats', 'core/util', 'core/errors.ts'],

  'server/transport/listen': ['server/transport/tls', 'server/config', 'lib/grpc/http2', 'lib/host/listen.ts'],
  'server/transport/tls': ['server/config', 'lib/host', 'core/errors.ts'],
  'server/transport/upstream': ['client', 'lib/host', 'core/rpc', 'core/errors.ts'],

  // Only the file format. The snapshot code interprets the buckets.
  'server/storage/bbolt': ['core/util', 'core/errors.ts'],
  'server/storage/disk': ['server/config', 'lib/host', 'core'],
  'server/storage/memory': ['core'],
  'server/storage/etcd': [
    'server/storage/snapshot',
    'server/storage/bbolt',
    'server/storage/disk',
    'server/config',
    'core',
  ],
  'server/storage/snapshot': ['server/storage/bbolt', 'server/storage/disk', 'server/config', 'core'],

  'server/member/measurements': ['core'],
  'server/member/problems': ['server/transport/tls', 'server/config', 'core'],
  'server/member/peer': [
    'server/member/measurements',
    'server/transport/listen',
    'server/transport/tls',
    'server/config',
    'core',
  ],
  'server/member/start': [
    'model/production-settings.ts',
    'server/member/problems',
    'server/member/measurements',
    'server/storage/disk',
    'server/storage/etcd',
    'server/storage/memory',
    'server/config',
    'lib/host',
    'core',
  ],
  'server/member/discovery': [
    'server/member/start',
    'server/transport/upstream',
    'server/config',
    'client',
    'lib/flags',
    'lib/host',
    'core',
  ],
  'server/member/maintenance': ['server/storage/disk', 'server/config', 'lib/host', 'core'],

  'server/api/threads': [],
  'server/api/security': [
    'server/storage/disk/marker.ts',
    'server/api/threads',
    'server/config',
    'lib/flags',
    'lib/host',
    'core',
  ],
  'server/api/schemas': ['server/api/threads', 'server/config', 'lib/formats', 'model', 'core'],
  'server/api/rpc': [
    'model/records/authors.ts',
    'lib/grpc/call',
    'server/api/schemas',
    'server/api/security',
    'server/member/maintenance',
    'server/storage/snapshot',
    'server/config',
    'core',
  ],
  'server/api/http': ['lib/flags', 'lib/grpc/call', 'lib/grpc/server', 'lib/grpc/http2', 'server/config', 'core'],
  'server/api/monitoring': [
    'model/backup-report.ts',
    'model/production-settings.ts',
    'model/releases/report.ts',
    'model/rollouts',
    'lib/host',
    'lib/grpc/call',
    'server/api/rpc',
    'server/member/measurements',
    'server/member/peer',
    'server/member/problems',
    'server/config',
    'core',
  ],
  'server/api/gateway': [
    'lib/grpc/framing',
    'lib/grpc/call',
    'lib/grpc/server',
    'server/api/http',
    'server/api/rpc',
    'core',
  ],
  'server/api/kv': [
    'lib/formats/schema',
    'lib/grpc/call',
    'server/api/gateway',
    'server/api/http',
    'server/api/rpc',
    'server/config',
    'core',
  ],
  'server/api/spring': [
    'model',
    'lib/formats',
    'lib/grpc/call',
    'server/api/http',
    'server/api/kv',
    'server/api/rpc',
    'core',
  ],
  'server/api/v2': [
    'lib/text',
    'lib/formats/schema',
    'lib/grpc/call',
    'server/api/http',
    'server/api/monitoring',
    'server/api/rpc',
    'server/member/measurements',
    'lib/grpc/http2',
    'core',
  ],
  'server/api/listeners': [
    'lib/grpc/call',
    'server/api/gateway',
    'lib/grpc/server',
    'server/api/rpc',
    'lib/grpc/http2',
    'server/transport/listen',
    'server/transport/tls',
    'server/config',
    'core',
  ],
  'server/console': [
    'model',
    'server/api',
    'server/member/measurements',
    'server/member/peer',
    'server/config',
    'lib/grpc/call',
    'core',
  ],
  // The console runs in a browser.
  console: ['model', 'core/util/shell-words.ts', 'lib/formats/toml.ts', 'lib/formats/schema'],

  'server/programs/service-manager': [],
  // Shared by the commands that set up a host.
  'server/programs/setup': ['lib/host', 'server/storage', 'server/config', 'lib/flags', 'core'],
  'server/programs/tls': ['server/programs/setup', 'server/transport/tls', 'lib/flags', 'core'],
  'server/programs/init': [
    'lib/host/log.ts',
    'server/storage/disk',
    'server/programs/setup',
    'server/config',
    'lib/flags',
    'core',
  ],
  'server/programs/join': [
    'lib/host',
    'server/programs/setup',
    'server/member/peer',
    'server/transport/tls',
    'server/config',
    'client',
    'lib/flags',
    'core',
  ],
  'server/programs/serve': [
    'server/console',
    'server/api',
    'server/member',
    'server/transport/tls',
    'server/config',
    'core',
    'lib/grpc/call',
  ],
  'server/programs/dev': [
    'server/programs/serve',
    'server/config',
    'registrator',
    'confd',
    'client',
    'model',
    'lib/grpc',
    'lib/host',
    'core',
  ],
  'server/programs/embedded': ['server/programs/serve', 'server/config', 'client', 'lib/host/listen.ts', 'core'],
  'server/programs/start': ['server/config', 'lib/host', 'core/util'],
  'server/programs/tcp-gateway': [
    'server/programs/start',
    'server/member/discovery',
    'server/config',
    'lib/host',
    'lib/flags',
    'core',
  ],
  'server/programs/grpc-proxy': [
    'model/json.ts',
    'server/programs/start',
    'server/programs/tcp-gateway',
    'lib/flags',
    'lib/grpc/call',
    'server/api/listeners',
    'server/api/monitoring',
    'server/api/rpc',
    'server/member/discovery',
    'server/transport/tls',
    'server/transport/upstream',
    'server/config',
    'lib/host',
    'client',
    'core',
  ],
  // Single-file commands that operate on a stopped member's files.
  'server/programs': [
    'lib/host',
    'server/api/security',
    'server/member/start',
    'server/storage',
    'server/config',
    'lib/flags',
    'core',
  ],
  'server/main.ts': [
    'server/programs',
    'server/config',
    'registrator',
    'exec',
    'confd',
    'lib/host',
    'lib/process',
    'core',
  ],

  // Offline access to snapshot files and data directories: `rosterctl snapshot` runs the same code as `roster
  // snapshot`.
  ctl: [
    'core/auth/permit.ts',
    'server/programs/snapshot',
    'server/storage',
    'server/config',
    'client',
    'lib/flags',
    'lib/formats',
    'model',
    'lib/text',
    'lib/host',
    'lib/process',
    'lib/http',
    'core/rpc',
    'core/wire',
    'core/util',
    'core/errors.ts',
  ],

  // Container settings use Go templates, as in the original registrator.
  registrator: [
    'exec',
    'health-checks',
    'lib/cli',
    'model',
    'client',
    'lib/text',
    'lib/flags',
    'lib/formats',
    'lib/go-template',
    'lib/host',
    'lib/process',
    'lib/http',
    'lib/grpc',
    'core/rpc',
    'core/wire',
    'core/util',
    'core/errors.ts',
  ],

  // Events that the renderer emits while it runs.
  'confd/events.ts': [],
  'confd/keys': ['model', 'client', 'lib/formats', 'lib/text', 'lib/host', 'core/wire', 'core/util', 'core/errors.ts'],
  'confd/services': [
    'confd/keys',
    'model',
    'client',
    'lib/go-template',
    'lib/text',
    'lib/host',
    'core/wire',
    'core/util',
    'core/errors.ts',
  ],
  'confd/templates': ['confd/keys', 'lib/go-template', 'lib/text', 'lib/host', 'core/util'],
  'confd/reload': ['confd/events.ts', 'lib/host', 'lib/process'],
  'confd/resources': [
    'confd/reload',
    'confd/templates',
    'confd/keys',
    'model',
    'lib/flags',
    'lib/formats',
    'lib/host',
    'lib/process',
    'core/util',
  ],
  'confd/targets': ['confd/resources', 'confd/reload', 'confd/keys', 'model', 'lib/formats', 'lib/host', 'lib/process'],
  'confd/render': [
    'confd/events.ts',
    'confd/targets',
    'confd/resources',
    'confd/reload',
    'confd/templates',
    'confd/services',
    'confd/keys',
    'client/catalog',
    'client/kv/api.ts',
    'client/mirror',
    'client/rollout',
    'client/secrets',
    'model',
    'lib/text',
    'core/util',
    'lib/host',
    'lib/process',
  ],
  'confd/cli': [
    'confd',
    'model',
    'client',
    'lib/flags',
    'lib/formats',
    'lib/host',
    'lib/http',
    'core/util',
    'core/errors.ts',
  ],

  // Reads the definitions of all programs.
  docgen: ['core', 'lib', 'model', 'client', 'health-checks', 'exec', 'registrator', 'confd', 'server', 'ctl'],

  bench: [
    'core',
    'client',
    'ctl',
    'model',
    'lib/grpc',
    'registrator',
    'server/programs/setup',
    'server/transport/listen',
    'lib/host',
  ],
};
const components = Object.keys(ALLOWED_IMPORTS).sort((a, b) => b.length - a.length);

const bannedInCore: readonly [RegExp, string][] = [
  [/\bDate\b/, 'Date: time comes in as ticks'],
  [/\bMath\.random\b/, 'Math.random: randomness comes in as a seeded Prng'],
  [/\b(?:setTimeout|setInterval|setImmediate|queueMicrotask)\b/, 'a timer'],
  [/\bprocess\./, 'process'],
  [/\bconsole\./, 'console'],
  [/\b(?:async|await)\b/, 'async: core calls back'],
  [/\bPromise\b/, 'Promise: core calls back'],
];

function listSourceFiles(directory: string): string[] {
  return readdirSync(directory).flatMap((name) => {
    const path = join(directory, name);
    if (statSync(path).isDirectory()) return listSourceFiles(path);
    return /\.tsx?$/.test(name) ? [path] : [];
  });
}

function parseImports(text: string): string[] {
  return [...text.matchAll(/(?:\bfrom\s+|\bimport\s*\(\s*|^import\s+)'([^']+)'/gm)].map((match) => match[1]!);
}

function isWithin(path: string, parent: string): boolean {
  return path === parent || path.startsWith(`${parent}/`);
}

function findComponent(path: string): string | undefined {
  return components.find((component) => isWithin(path, component));
}

/** Lists the components that `component` may import, including those nested in an allowed directory. */
function listAllowedComponents(component: string): string[] {
  return ALLOWED_IMPORTS[component]!.flatMap((name) => {
    const inside = components.filter((other) => isWithin(other, name));
    return inside.length > 0 ? inside : [findComponent(name)!];
  }).filter((other) => other !== component);
}

const files = [
  'core',
  'lib',
  'model',
  'server',
  'console',
  'client',
  'ctl',
  'health-checks',
  'exec',
  'registrator',
  'confd',
  'bench',
  'docgen',
]
  .flatMap((directory) => listSourceFiles(join(root, directory)))
  .map((path) => relative(root, path));

type Edge = readonly [from: string, to: string];

/** Includes dynamic and type-only imports. */
const imports = files.flatMap((file) =>
  parseImports(readFileSync(join(root, file), 'utf8'))
    .filter((name) => name.startsWith('.'))
    .map((name): Edge => [file, join(dirname(file), name)]),
);

/** Maps an import to the two siblings where the paths diverge. A directory's own files count as one sibling, `*`. */
function toSiblingEdge([file, target]: Edge): Edge[] {
  const [from, to] = [file, target].map((path) => [...dirname(path).split('/'), '*']) as [string[], string[]];
  const depth = from.findIndex((name, index) => name !== to[index]) + 1;
  return depth === 0 ? [] : [[from.slice(0, depth).join('/'), to.slice(0, depth).join('/')]];
}

function findCycles(edges: readonly Edge[]): string[] {
  const targets = new Map<string, Set<string>>();
  for (const [from, to] of edges) targets.set(from, (targets.get(from) ?? new Set<string>()).add(to));
  const visited = new Set<string>();
  const cycles: string[] = [];
  const visit = (node: string, path: readonly string[]): void => {
    if (path.includes(node)) cycles.push([...path.slice(path.indexOf(node)), node].join(' -> '));
    if (visited.has(node)) return;
    visited.add(node);
    for (const target of targets.get(node) ?? []) visit(target, [...path, node]);
  };
  for (const node of targets.keys()) visit(node, []);
  return cycles;
}

describe('layering', () => {
  it('finds the source files to check', () => {
    expect(files.length).toBeGreaterThan(20);
  });

  it("every import is on its component's allowlist", () => {
    const violations: string[] = [];
    for (const file of files) {
      const component = findComponent(file);
      if (component === undefined) {
        violations.push(`${file}: belongs to no room of the table`);
        continue;
      }
      for (const name of parseImports(readFileSync(join(root, file), 'utf8'))) {
        if (!name.startsWith('.')) continue;
        const target = relative(root, resolve(join(root, dirname(file)), name));
        const targetComponent = findComponent(target);
        const ok =
          targetComponent === component || ALLOWED_IMPORTS[component]!.some((other) => isWithin(target, other));
        if (!ok) violations.push(`${file} must not import ${target}`);
      }
    }
    expect(violations).toEqual([]);
  });

  it('components have no import cycles', () => {
    const edges = components.flatMap((component) =>
      listAllowedComponents(component).map((other): Edge => [component, other]),
    );
    expect(findCycles(edges)).toEqual([]);
  });

  it('files have no import cycles', () => {
    expect(findCycles(imports)).toEqual([]);
  });

  it('directories have no import cycles at any level', () => {
    expect(findCycles(imports.flatMap(toSiblingEdge))).toEqual([]);
  });

  it('detects a cycle between nested directories, and between a directory and its parent', () => {
    const findAmong = (...edges: Edge[]) => findCycles(edges.flatMap(toSiblingEdge));
    expect(findAmong(['a/x/p/1.ts', 'a/y/2.ts'], ['a/y/3.ts', 'a/x/q/4.ts'])).toEqual(['a/x -> a/y -> a/x']);
    expect(findAmong(['a/1.ts', 'a/x/2.ts'], ['a/x/3.ts', 'a/4.ts'])).toEqual(['a/* -> a/x -> a/*']);
  });

  it('lib/ imports only from lib/ and core/', () => {
    const imported = components.filter((component) => isWithin(component, 'lib')).flatMap(listAllowedComponents);
    expect(imported.filter((component) => !isWithin(component, 'lib') && !isWithin(component, 'core'))).toEqual([]);
  });

  it.each(Object.entries(LAYERS))('no layer in %s/ imports a higher layer', (top, layers) => {
    const findLayer = (path: string) => layers.findIndex((layer) => layer.split(' ').includes(path.split('/')[1]!));
    expect(files.filter((file) => isWithin(file, top) && findLayer(file) === -1)).toEqual([]);
    const violations = imports
      .filter(([file, target]) => isWithin(file, top) && isWithin(target, top) && findLayer(target) > findLayer(file))
      .map(([file, target]) => `${file} must not import ${target}`);
    expect(violations).toEqual([]);
  });

  it('test/ mirrors the source tree, apart from the named suites', () => {
    const directories = new Set(
      listSourceFiles(join(root, 'test')).map((path) => dirname(relative(join(root, 'test'), path))),
    );
    const isPlaced = (path: string) => SUITES.includes(path.split('/')[0]!) || existsSync(join(root, path));
    expect([...directories].filter((path) => !isPlaced(path))).toEqual([]);
  });

  it('only lib/formats/, which adds limits and better errors, imports the YAML and TOML parsers', () => {
    const readers = files.filter((path) =>
      /(?:from |\()'(?:yaml|smol-toml)'/.test(readFileSync(join(root, path), 'utf8')),
    );
    expect(readers).toEqual([
      'lib/formats/toml.ts',
      'lib/formats/yaml-package.browser.ts',
      'lib/formats/yaml-package.ts',
      'lib/formats/yaml.ts',
    ]);
  });

  it('core does not use clocks, randomness, process APIs or external packages', () => {
    const violations: string[] = [];
    for (const file of files.filter((path) => path.startsWith('core/'))) {
      const text = readFileSync(join(root, file), 'utf8');
      for (const name of parseImports(text)) {
        if (!name.startsWith('.')) violations.push(`${file} imports ${name}`);
      }
      const code = text
        .replace(/\/\*[\s\S]*?\*\//g, '')
        .replace(/\/\/.*$/gm, '')
        .replace(/'(?:[^'\\\n]|\\.)*'/g, "''");
      for (const [pattern, what] of bannedInCore) if (pattern.test(code)) violations.push(`${file} uses ${what}`);
      if (/\bBuffer\b/.test(code) && file !== 'core/util/bytes.ts')
        violations.push(`${file} uses Buffer: only core/util/bytes.ts may`);
    }
    expect(violations).toEqual([]);
  });
});

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { ALLOWED_IMPORTS, LAYERS, SUITES } from './layers.ts';

/** Checks every import against the layout in docs/architecture.md. */

const root = fileURLToPath(new URL('../..', import.meta.url));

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

/** Returns a file without its comments and the contents of its strings. */
function readCode(file: string): string {
  return readFileSync(join(root, file), 'utf8')
    .replace(/\/\*[\s\S]*?\*\//g, '')
    .replace(/\/\/.*$/gm, '')
    .replace(/'(?:[^'\\\n]|\\.)*'/g, "''");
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
  'cli',
  'bench',
  'packaging/docgen',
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

/** Files that only keep a released path working. */
const FORWARDERS = ['server/main.ts'];
const ownImports = imports.filter(([file]) => !FORWARDERS.includes(file));

function listReachable(roots: readonly string[]): string[] {
  const targets = new Map<string, string[]>();
  for (const [file, target] of ownImports) targets.set(file, [...(targets.get(file) ?? []), target]);
  const reached = new Set(roots);
  for (const file of reached) for (const target of targets.get(file) ?? []) reached.add(target);
  return [...reached];
}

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
    expect(findCycles(ownImports.flatMap(toSiblingEdge))).toEqual([]);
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

  const PROGRAMS = ['server', 'registrator', 'confd'];
  it.each(PROGRAMS)('%s/ does not import another program, even indirectly', (program) => {
    const others = [...PROGRAMS, 'cli', 'ctl'].filter((other) => other !== program);
    const reached = listReachable(files.filter((file) => isWithin(file, program)));
    expect(reached.filter((file) => others.some((other) => isWithin(file, other)))).toEqual([]);
  });

  it.each(FORWARDERS)('%s only forwards, and nothing imports it', (file) => {
    expect(readCode(file).replace(/^#!.*/, '').trim()).toBe("import '';");
    expect(imports.filter(([, target]) => target === file)).toEqual([]);
  });

  it('lib/ knows nothing of services, routes or tokens', () => {
    const libraryFiles = files.filter((file) => isWithin(file, 'lib'));
    const declared = libraryFiles.flatMap((file) =>
      [...readCode(file).matchAll(/^export (?:async )?\w+ (\w+)/gm)].map(([, name]) => `${dirname(file)} ${name}`),
    );
    // These use the words in another sense.
    expect(declared.filter((name) => /service|route|token|secret|consul/i.test(name))).toEqual([
      'lib/docker SwarmService',
      'lib/formats HclToken',
      'lib/formats/schema SecretMatcher',
      'lib/go-template TokenKind',
      'lib/go-template LexerToken',
      'lib/grpc/http2 TokenBucket',
      'lib/http createRouter',
      'lib/process routeSignal',
    ]);
    const isDomainCode = (file: string) => !/^(?:lib|core)\//.test(file);
    expect(listReachable(libraryFiles).filter(isDomainCode)).toEqual([]);
  });

  it('no two exported types share a name, apart from those that both clients have released', () => {
    const places = new Map<string, string[]>();
    for (const file of files) {
      for (const [, name] of readCode(file).matchAll(/^export (?:abstract )?(?:interface|type|class) (\w+)/gm)) {
        places.set(name!, [...(places.get(name!) ?? []), file]);
      }
    }
    const browserReference = readFileSync(join(root, 'docs/reference/browser-client.md'), 'utf8');
    const isReleased = (name: string, file: string) =>
      isWithin(file, 'client/browser') && browserReference.includes(`\n### \`${name}\`\n`);
    const shared = [...places].filter(([name, found]) => found.filter((file) => !isReleased(name, file)).length > 1);
    expect(places.size).toBeGreaterThan(1000);
    expect(shared).toEqual([]);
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
      const code = readCode(file);
      for (const [pattern, what] of bannedInCore) if (pattern.test(code)) violations.push(`${file} uses ${what}`);
      if (/\bBuffer\b/.test(code) && file !== 'core/util/bytes.ts')
        violations.push(`${file} uses Buffer: only core/util/bytes.ts may`);
    }
    expect(violations).toEqual([]);
  });
});

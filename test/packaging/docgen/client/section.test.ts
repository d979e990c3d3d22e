import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ENTRY_POINTS } from '../../../../packaging/docgen/client/entry-points.ts';
import { generateClient } from '../../../../packaging/docgen/client/section.ts';

const { files, entries } = await generateClient();

/** Returns the text under the heading of `name`. */
function readSection(page: string, name: string): string {
  const { text } = files.find(({ path }) => path.endsWith(`/${page}.md`))!;
  return text.split(/^#+ /m).find((section) => section.startsWith(`\`${name}\`\n`)) ?? '';
}

/** Lists the methods and accessors of a class, including those that it inherits from Roster's own classes. */
function listRuntimeMembers(value: unknown): string[] {
  if (typeof value !== 'function' || !String(value).startsWith('class')) return [];
  const names = Reflect.ownKeys(value.prototype)
    .filter((key) => key !== 'constructor')
    .map((key) => (typeof key === 'string' ? key : `[${key.description?.replace('nodejs.', 'Symbol.')}]`));
  return [...names, ...listRuntimeMembers(Object.getPrototypeOf(value))];
}

it('has a page for every entry point of the package', () => {
  const { name, exports } = JSON.parse(readFileSync('package.json', 'utf8'));
  const published = Object.entries<{ default: string }>(exports).map(([path, targets]) => ({
    specifier: path.replace('.', name),
    source: targets.default.replace(/^\.\/dist\/(.+)\.js$/, '$1.ts'),
  }));
  expect(ENTRY_POINTS).toMatchObject(published);
});

describe.each(ENTRY_POINTS)('$specifier', ({ specifier, source, page }) => {
  it('documents every runtime export and public method', async () => {
    const exports = Object.entries<unknown>(await import(resolve(source)));
    const { text } = files.find(({ path }) => path.endsWith(`/${page}.md`))!;
    expect(exports.length).toBeGreaterThan(1);
    for (const [name, value] of exports) {
      expect(entries).toContainEqual(expect.objectContaining({ kind: 'export', scope: specifier, name }));
      expect(text).toMatch(new RegExp(`^(?:###|\\|) \`${name}\``, 'm'));
      const section = readSection(page, name);
      const isDocumented = (member: string) => ['`', '(', '<'].some((end) => section.includes(`\`${member}${end}`));
      expect(listRuntimeMembers(value).filter((member) => !isDocumented(member))).toEqual([]);
    }
  });
});

it('prints signatures without bodies or default values', () => {
  expect(readSection('client', 'leaderOf')).toContain(
    'function leaderOf(client: AnyClient, name: string, options?: CallOptions): Promise<KeyValue | undefined>\n',
  );
  expect(readSection('client', 'RosterClient')).toContain('`list(prefix: string, options?: ListOptions): Listing`');
});

it('lists inherited members with the type arguments of the subclass', () => {
  expect(readSection('client', 'Service')).toContain('| `value` | `readonly ServiceInstance[]` |');
});

it('applies Omit and Partial to inherited members', () => {
  expect(readSection('client', 'ListOptions')).toContain('`pageSize?`');
  expect(readSection('client', 'ListOptions')).not.toContain('keysOnly');
  expect(readSection('client', 'ConnectOptions')).toContain('`endpoints?`');
});

it('takes a missing description from the implemented interface', () => {
  expect(readSection('client', 'Client')).toContain('Discards the history before `revision`.');
});

it('describes the unexported types that signatures use', () => {
  expect(readSection('client', 'KeyTxnBuilder')).toContain('`isAtRevision(revision: number): Condition`');
  expect(readSection('client', 'TlsPaths')).toContain('Not exported by name');
  expect(readSection('client', 'Protocol')).toContain("type Protocol = 'tcp' | 'udp' | 'sctp'");
});

it('omits protected and internal members, and constructors that applications cannot call', () => {
  expect(readSection('client', 'Registration')).toContain('`drain()');
  expect(readSection('client', 'Registration')).not.toMatch(/`(?:wanted|start|new Registration)\(/);
});

/** Observes the package's exports: values by loading the build, and types and members by parsing its source. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { listMembers } from '../../../../packaging/docgen/client/members.ts';
import { Project } from '../../../../packaging/docgen/client/modules.ts';
import { readManifest } from './build.ts';

export function observeExports(build: string): string[] {
  const { name, exports } = readManifest(build);
  const project = new Project();
  return Object.entries(exports).flatMap(([subpath, target]) => {
    const specifier = subpath.replace('.', name);
    const compiled = join(build, target.default);
    const source = join(build, target.default.replace(/dist\/(.+)\.js$/, '$1.ts'));
    // Unlike `import`, `require` bypasses the test runner's transforms.
    const values = Object.keys(createRequire(compiled)(compiled));
    return [
      ...values.map((value) => `export ${specifier} ${value}`),
      ...project.listExports(source).flatMap(({ name, declaration, typeOnly }) => [
        ...(typeOnly ? [`type ${specifier} ${name}`] : []),
        ...listMembers(project, declaration)
          .filter(({ kind }) => kind !== 'constructor')
          .map((member) => `member ${specifier} ${name}.${member.name}${member.kind === 'method' ? '()' : ''}`),
      ]),
    ];
  });
}

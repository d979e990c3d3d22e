import { existsSync } from 'node:fs';
import { join } from 'node:path';

const REQUIRED = [
  'README.md',
  'CHANGELOG.md',
  'SECURITY.md',
  'docs/README.md',
  'schemas/resource.schema.json',
  'schemas/service.schema.json',
];

/** Returns the files that every package must ship and that `directory` lacks. */
export const findMissingDocumentation = (directory: string) =>
  REQUIRED.filter((path) => !existsSync(join(directory, path)));

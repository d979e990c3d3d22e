/**
 * `roster registrator validate PATH`: lists the definitions and settings that the agent would reject or ignore. Does
 * not need a cluster.
 */
import { readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { UsageError } from '../../core/util/usage-error.ts';
import type { CliContext } from '../../exec/cli/context.ts';
import { toErrorMessage } from '../../lib/log/log.ts';
import { hasTcpPort } from '../../model/routes/claims.ts';
import { declareRoutes } from '../../model/routes/declaration.ts';
import { formatRoute, parseDeclaredRoutes } from '../../model/routes/route.ts';
import {
  type ConsulFile,
  type FileProblem,
  mergeFiles,
  PLACEHOLDER_CONTEXT,
} from '../definitions/consul/config-file.ts';
import { listUnsupportedFields, ROUTE_META_KEY } from '../definitions/consul/schema.ts';
import { parseRegistratorId } from '../definitions/consul/store-id.ts';
import type { ServiceDefinition } from '../definitions/native/definition.ts';
import { describeInvalidRoutes } from '../service/invalid-routes.ts';
import { sanitizeText } from '../service/sanitize-text.ts';
import { HOST_CHECKS_MAX } from '../sources/api/host-checks.ts';
import { type Dialect, inferDefaultDialect } from '../sources/files/dialect.ts';
import { EMPTY_FILE_MESSAGE, isDefinitionFile, isEmpty, parseDefinitions } from '../sources/files/format.ts';
import { FILES_MAX, readDefinitionText, resolveDefinitions } from '../sources/files/read.ts';

interface ValidationResult {
  readonly errors: FileProblem[];
  readonly warnings: FileProblem[];
  /** The routes with options, as they were understood. */
  readonly routes: readonly FileProblem[];
  readonly services: number;
}

/** Resolves to 1 if any definition or route would be rejected. */
export async function runValidate(path: string, dialect: Dialect | undefined, context: CliContext): Promise<number> {
  const files = await listFiles(path);
  const { errors, warnings, routes, services } = await validateFiles(
    files,
    dialect ?? inferDefaultDialect(dirname(files[0]!)),
  );
  const lines = files.flatMap((file) => {
    const describe = (level: string, problems: readonly FileProblem[]): string[] =>
      problems
        .filter((problem) => problem.file === file)
        .map(({ reason }) => `  ${level}: ${sanitizeText(reason).replaceAll('\n', '\n    ')}`);
    const found = [...describe('error', errors), ...describe('warning', warnings), ...describe('route', routes)];
    return found.length === 0 ? [] : [sanitizeText(file), ...found];
  });
  const counts = { file: files.length, 'valid service': services, error: errors.length, warning: warnings.length };
  const summary = Object.entries(counts).map(([noun, count]) => `${count} ${noun}${count === 1 ? '' : 's'}`);
  (context.write ?? ((text) => process.stdout.write(text)))(`${[...lines, summary.join(', ')].join('\n')}\n`);
  return errors.length === 0 ? 0 : 1;
}

async function listFiles(path: string): Promise<string[]> {
  let files = [path];
  try {
    if ((await stat(path)).isDirectory()) {
      const entries = (await readdir(path, { withFileTypes: true })).filter((entry) => !entry.isDirectory());
      files = entries.filter(({ name }) => !name.startsWith('.')).map(({ name }) => join(path, name));
    }
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${toErrorMessage(error)}`);
  }
  if (!files.some(isDefinitionFile)) throw new UsageError(`${path} has no HCL, JSON, TOML or YAML definitions`);
  return files.filter(isDefinitionFile).sort();
}

async function validateFiles(files: readonly string[], dialect: Dialect): Promise<ValidationResult> {
  const errors = files.slice(FILES_MAX).map((file) => ({ file, reason: `only the first ${FILES_MAX} files are read` }));
  const warnings: FileProblem[] = [];
  const routes: FileProblem[] = [];
  const consulFiles = new Map<string, ConsulFile>();
  let services = 0;
  for (const file of files.slice(0, FILES_MAX)) {
    try {
      const text = await readDefinitionText(file);
      if (isEmpty(text)) warnings.push({ file, reason: EMPTY_FILE_MESSAGE });
      const found = parseDefinitions(file, text, dialect);
      services += resolveDefinitions(found.services, file, PLACEHOLDER_CONTEXT).length;
      errors.push(...found.errors.map((reason) => ({ file, reason })));
      errors.push(...found.services.flatMap((service) => findRouteErrors(file, service)));
      routes.push(...found.services.flatMap((service) => listOptions(file, service.name, service.routes)));
      warnings.push(...found.warnings.map((reason) => ({ file, reason })));
      if (found.consul !== undefined) consulFiles.set(file, found.consul);
      else if (found.isAmbiguous) {
        warnings.push({ file, reason: 'read as a native definition; for a Consul file, use --files-format consul' });
      }
    } catch (error) {
      errors.push({ file, reason: toErrorMessage(error) });
    }
  }
  const merged = mergeFiles(consulFiles);
  for (const [id, { definition, file }] of merged.services) {
    const declared = [definition.meta?.[ROUTE_META_KEY] ?? ''];
    const protocol = parseRegistratorId(id)?.protocol;
    errors.push(...findRouteErrors(file, { name: id, port: definition.port ?? 0, protocol, routes: declared }));
    routes.push(...listOptions(file, id, declared));
    warnings.push(
      ...listUnsupportedFields(definition).map((text) => ({ file, reason: `service ${JSON.stringify(id)}: ${text}` })),
    );
  }
  for (const { file, check } of [...merged.nodeChecks.values()].slice(HOST_CHECKS_MAX)) {
    errors.push({ file, reason: `check ${JSON.stringify(check.id)}: a node is limited to ${HOST_CHECKS_MAX} checks` });
  }
  return {
    errors: [...errors, ...merged.errors],
    warnings: [...warnings, ...merged.warnings],
    routes,
    services: services + merged.services.size,
  };
}

function findRouteErrors(
  file: string,
  { name, port, protocol = 'tcp', routes: declared }: Pick<ServiceDefinition, 'name' | 'port' | 'protocol' | 'routes'>,
): FileProblem[] {
  const { routes } = declareRoutes(declared);
  const reasons = describeInvalidRoutes(routes);
  if (routes !== undefined && !hasTcpPort({ port, protocol }))
    reasons.push('its routes cannot be served, because it has no TCP port');
  return reasons.map((reason) => ({ file, reason: `service ${JSON.stringify(name)}: ${reason}` }));
}

function listOptions(file: string, service: string, declared: readonly string[] | undefined): FileProblem[] {
  return parseDeclaredRoutes(declareRoutes(declared).routes).routes.flatMap((route) =>
    route.options ? { file, reason: `${formatRoute(route)} to service ${JSON.stringify(service)}` } : [],
  );
}

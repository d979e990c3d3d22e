/** Reads and resolves definition files. Shared by the agent and `validate`. */
import { readFile, readlink, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { decodeText } from '../../../lib/files/decode-text.ts';
import { buildService } from '../../definitions/native/defined-service.ts';
import { DefinitionError, type ServiceDefinition } from '../../definitions/native/definition.ts';
import type { RegistrationContext } from '../../definitions/native/registration.ts';
import { type AgentService, fullName } from '../../service/service.ts';

export const FILE_BYTES_MAX = 1024 * 1024;
/** Maximum number of definition files in the directory. Files beyond the limit, in name order, are ignored. */
export const FILES_MAX = 1_000;

export async function readDefinitionText(path: string): Promise<string> {
  if ((await stat(path)).size > FILE_BYTES_MAX) {
    throw new DefinitionError(`the file exceeds the limit of ${FILE_BYTES_MAX} bytes; split the file`);
  }
  return decodeText(await readFile(path));
}

/** The symlink to the current version of a Kubernetes ConfigMap or Secret volume. */
const KUBERNETES_DATA_LINK = '..data';

/**
 * Given a path that does not resolve to a file, returns the target of the dangling symlink, or undefined if the file
 * was removed. Kubernetes removes a file from its volume before it removes the symlink.
 */
export async function findBrokenLink(path: string): Promise<string | undefined> {
  const target = await readlink(path).catch(() => undefined);
  if (target === undefined || dirname(target) !== KUBERNETES_DATA_LINK) return target;
  return stat(join(dirname(path), KUBERNETES_DATA_LINK)).then(
    () => undefined,
    () => target,
  );
}

/** Returns the services of a native file, without their checks. @throws DefinitionError */
export function resolveDefinitions(
  definitions: readonly ServiceDefinition[],
  path: string,
  context: RegistrationContext,
): AgentService[] {
  const seen = new Set<string>();
  return definitions.map((definition, i) => {
    const service = buildService(definition, `service[${i}]`, `file:${path}`, context);
    if (seen.has(fullName(service))) {
      throw new DefinitionError(
        `service[${i}].id: duplicate ID "${service.id}" for service "${service.name}"; give each instance a unique ID`,
      );
    }
    seen.add(fullName(service));
    return service;
  });
}

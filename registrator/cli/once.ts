/** Helpers for the `--once` exit code, which reports whether every discovered service was registered. */
import { readdirSync } from 'node:fs';
import { UsageError } from '../../core/util/usage-error.ts';
import { type Logger, toErrorMessage } from '../../lib/log/log.ts';
import type { Layout } from '../layouts/layout.ts';
import { type AgentService, fullName } from '../service/service.ts';
import { NO_ADDRESS_MESSAGE } from '../sources/docker/skipped-ports.ts';

/**
 * Returns the reason that the service file directory is unreadable, or undefined if it is readable.
 * @throws UsageError if the path is a file, since waiting cannot fix that
 */
export function checkFilesDirectory(directory: string | undefined): string | undefined {
  if (directory === undefined) return undefined;
  try {
    readdirSync(directory);
    return undefined;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOTDIR')
      throw new UsageError(`--files: ${JSON.stringify(directory)} is not a directory`);
    return `cannot read the service file directory: ${toErrorMessage(error)}`;
  }
}

/**
 * Wraps a logger and counts errors and ports with no address. The agent logs one error for each service that it cannot
 * register.
 */
export class CountingLogger implements Logger {
  readonly #log: Logger;
  errors = 0;
  portsWithoutAddress = 0;

  constructor(log: Logger) {
    this.#log = log;
  }

  debug(fields: object, message: string): void {
    this.#log.debug(fields, message);
  }

  info(fields: object, message: string): void {
    if (message === NO_ADDRESS_MESSAGE) this.portsWithoutAddress++;
    this.#log.info(fields, message);
  }

  warn(fields: object, message: string): void {
    this.#log.warn(fields, message);
  }

  error(fields: object, message: string): void {
    this.errors++;
    this.#log.error(fields, message);
  }
}

/** Describes the services that a layout omits because their checks are not passing. */
export function describeOmittedServices(services: Iterable<AgentService>, layouts: readonly Layout[]): string[] {
  return [...services]
    .filter(({ state }) => state === 'starting' || state === 'failing')
    .filter((service) => layouts.some((layout) => layout.toKeyValue(service) === undefined))
    .map((service) => `${fullName(service)} is ${service.state}`);
}

/** What `--once` needs for its exit status: whether every service that it found is registered. */
import { readdirSync } from 'node:fs';
import { UsageError } from '../../core/util/usage-error.ts';
import { type Logger, messageOf } from '../../lib/host/log.ts';
import type { Layout } from '../layouts/layout.ts';
import { fullName, type Service } from '../service/service.ts';
import { UNPLACED } from '../sources/docker/mistakes.ts';

/**
 * Returns why the folder of service files cannot be read; undefined if it can.
 * @throws UsageError if it is a file, which no later change of the folder can mend
 */
export function folderFault(folder: string | undefined): string | undefined {
  if (folder === undefined) return undefined;
  try {
    readdirSync(folder);
    return undefined;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOTDIR')
      throw new UsageError(`--files: ${JSON.stringify(folder)} is not a directory`);
    return `cannot read the service file directory: ${messageOf(error)}`;
  }
}

/**
 * Passes everything on to another log, and counts the errors, of which the agent logs one for each service it cannot
 * register, and the ports without an address.
 */
export class CountingLog implements Logger {
  readonly #log: Logger;
  errors = 0;
  unplaced = 0;

  constructor(log: Logger) {
    this.#log = log;
  }

  debug(fields: object, message: string): void {
    this.#log.debug(fields, message);
  }

  info(fields: object, message: string): void {
    if (message === UNPLACED) this.unplaced++;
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

/** Returns the services that a layout leaves out because their checks do not pass, with their states. */
export function withheld(services: Iterable<Service>, layouts: readonly Layout[]): string[] {
  return [...services]
    .filter(({ state }) => state === 'starting' || state === 'failing')
    .filter((service) => layouts.some((layout) => layout.pair(service) === undefined))
    .map((service) => `${fullName(service)} is ${service.state}`);
}

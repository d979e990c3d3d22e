/**
 * Registers the services and checks from Consul definition files as if they came from the API. As in Consul, the API
 * may modify or remove them; a reload, restart or edit restores the definition.
 */

import {
  type ConsulFile,
  type FileProblem,
  type MergedFiles,
  mergeFiles,
} from '../../definitions/consul/config-file.ts';
import { CONSUL_FILE_FORMAT, fromRequest, type SourcedDefinition, toRequest } from '../../definitions/consul/form.ts';
import { withChecks } from '../../definitions/consul/schema.ts';
import { RequestError } from '../../request-error.ts';
import { fullName } from '../../service/service.ts';
import type { HostChecks } from './host-checks.ts';
import type { RegisteredService, Registrations } from './registrations.ts';

export class FileDefinitions {
  readonly #registrations: Registrations;
  readonly #hostChecks: HostChecks;
  /** The definitions that have been registered, as JSON. */
  #appliedDefinitions: ReadonlySet<string> = new Set();
  #onLoaded = (): void => {};
  /** Resolves after the first {@link apply}. */
  readonly loaded = new Promise<void>((resolve) => {
    this.#onLoaded = resolve;
  });

  constructor(registrations: Registrations, hostChecks: HostChecks) {
    this.#registrations = registrations;
    this.#hostChecks = hostChecks;
  }

  /** Makes the next {@link apply} re-register unchanged definitions too. */
  invalidate(): void {
    this.#appliedDefinitions = new Set();
  }

  /** `files` is the entire directory, keyed by path. Calls must not overlap. */
  async apply(files: ReadonlyMap<string, ConsulFile>): Promise<Pick<MergedFiles, 'errors' | 'warnings'>> {
    const merged = mergeFiles(files);
    const errors: FileProblem[] = [...merged.errors];
    const previous = this.#appliedDefinitions;
    const applied = new Set<string>();
    this.#appliedDefinitions = applied;
    const attempt = async (
      subject: string,
      item: { file: string },
      register: () => Promise<unknown>,
    ): Promise<void> => {
      const text = JSON.stringify(item);
      try {
        if (!previous.has(text)) await register();
        applied.add(text);
      } catch (error) {
        if (!(error instanceof RequestError)) throw error;
        errors.push({ file: item.file, reason: `${subject}: ${error.message}` });
      }
    };
    await this.#removeObsolete(merged);
    for (const [id, item] of merged.nodeChecks) {
      await attempt(`check ${JSON.stringify(id)}`, item, () => this.#hostChecks.register(item.check, item.file));
    }
    await Promise.all(
      Array.from(merged.services, ([id, item]) =>
        attempt(`service ${JSON.stringify(id)}`, item, () => this.#register(item)),
      ),
    );
    this.#onLoaded();
    return { errors, warnings: merged.warnings };
  }

  /** Resolves when every node check has a result. */
  waitForResults(): Promise<void> {
    return this.#hostChecks.waitForResults();
  }

  /** Keeps the checks that were added through the API. */
  #register({ definition, file }: SourcedDefinition): Promise<unknown> {
    return this.#registrations.update(() => {
      const { request } = this.#registrations.findByAlias(definition.id) ?? {};
      const added = request ? fromRequest(request).definition.checks.filter(({ serviceid }) => serviceid) : [];
      return toRequest({ file, definition: withChecks({ ...definition, checks: added }, definition.checks) });
    });
  }

  async #removeObsolete({ services, rejected, nodeChecks }: MergedFiles): Promise<void> {
    const retain = async (
      from: Registrations,
      isDefined: (registered: RegisteredService) => boolean,
    ): Promise<void> => {
      await from.waitUntilIdle();
      for (const registered of from.all()) {
        if (registered.request.form !== CONSUL_FILE_FORMAT || isDefined(registered)) continue;
        await from.deregister(fullName(registered.service), registered);
      }
    };
    await retain(
      this.#registrations,
      ({ service }) => services.has(service.consul!.id) || rejected.has(service.consul!.id),
    );
    await retain(this.#hostChecks.registrations, ({ checks }) => nodeChecks.has(checks[0]!.id));
  }
}

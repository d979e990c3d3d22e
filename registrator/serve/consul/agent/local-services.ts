/** Looks up this agent's services by their Consul IDs. */
import type { RunningAgent } from '../../../agent/agent.ts';
import { type SourcedDefinition, toRequest } from '../../../definitions/consul/form.ts';
import type { RegistrationRequest } from '../../../definitions/native/registration.ts';
import { RequestError } from '../../../request-error.ts';
import { fullName } from '../../../service/service.ts';
import type { HostChecks } from '../../../sources/api/host-checks.ts';
import type { Registrations } from '../../../sources/api/registrations.ts';
import type { ApiSources } from '../../../sources/api/sources.ts';
import { createConflictCheck } from '../../api/routes.ts';
import type { LocalService } from './views.ts';

export type RequestedDefinition = SourcedDefinition & Pick<RegistrationRequest, 'isProtected'>;

export class LocalServices {
  readonly #agent: RunningAgent;
  readonly #registrations: Registrations;
  readonly #hostChecks: HostChecks;

  constructor(agent: RunningAgent, { registrations, hostChecks }: ApiSources) {
    this.#hostChecks = hostChecks;
    this.#agent = agent;
    this.#registrations = registrations;
  }

  listAll(): LocalService[] {
    return [...this.#agent.services().values()].map((service) => ({
      service,
      registered: this.#registrations.get(fullName(service)),
    }));
  }

  /**
   * Accepts the ID that the service was registered with, or its store ID.
   * @throws RequestError if the service does not exist
   */
  find(id: string): LocalService {
    const alias = this.#registrations.findByAlias(id);
    const service = alias === undefined ? undefined : this.#agent.services().get(fullName(alias.service));
    const found =
      service === undefined ? this.listAll().find((entry) => entry.service.id === id) : { service, registered: alias };
    if (found !== undefined) return found;
    throw new RequestError(
      404,
      `Unknown service ID ${JSON.stringify(id)}. Ensure that the service ID is passed, not the service name.`,
    );
  }

  /** Registers the service that `change` derives from the current state. */
  async register(change: () => RequestedDefinition): Promise<void> {
    await this.#registrations.update(
      () => {
        const requested = change();
        return { ...toRequest(requested), isProtected: requested.isProtected };
      },
      (registration) => {
        createConflictCheck(this.#agent, this.#registrations)(registration);
        const taken = registration.checks.find(({ id }) => this.#hostChecks.get(id) !== undefined);
        if (taken)
          throw new RequestError(409, `the check ID ${JSON.stringify(taken.id)} is already used by a node check`);
      },
    );
  }
}

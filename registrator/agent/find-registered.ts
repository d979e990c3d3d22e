/** Asks the store whether a previous agent process registered an instance. */
import { ignoreDenial } from '../../client/kv/denial.ts';
import { RosterError } from '../../core/errors.ts';
import { Backoff, sleep } from '../../lib/async/wait.ts';
import type { Layout } from '../layouts/layout.ts';
import type { RegistrationLookup } from '../sources/docker/compose.ts';
import { listKeys } from '../write/permissions/permitted-services.ts';
import type { Registry } from '../write/registries/registry.ts';
import { AGENT_DEFAULTS } from './agent-options.ts';

/** Reads one key at a time, because the user may lack permission for some layouts. Rejects if the store is unreachable. */
export function createRegistrationLookup(
  registry: Pick<Registry, 'read'>,
  layouts: readonly Layout[],
): RegistrationLookup {
  return async (services, signal) => {
    for (const key of services.flatMap((service) => listKeys(service, layouts))) {
      const found = await registry.read([key], { signal, timeoutMs: AGENT_DEFAULTS.callTimeoutMs }).catch(ignoreDenial);
      if (found?.[0] !== undefined) return true;
    }
    return false;
  };
}

/** Waits for the store, because a guess could rename a service. The result is meaningless once `signal` is aborted. */
export function retryLookup(lookup: RegistrationLookup, onError: (error: RosterError) => void): RegistrationLookup {
  return async (services, signal) => {
    const backoff = new Backoff();
    while (!signal.aborted) {
      try {
        return await lookup(services, signal);
      } catch (error) {
        if (signal.aborted) break;
        if (!(error instanceof RosterError)) throw error;
        onError(error);
        await sleep(backoff.next(), signal);
      }
    }
    return false;
  };
}

/**
 * Recovers the API registrations that an agent of version 0.5.0 kept only in memory, from the records under the leases
 * that it handed over. The records lack the checks, so these registrations have none until they are replaced.
 */
import type { CallOptions } from '../../../client/kv/api.ts';
import { ignoreDenial } from '../../../client/kv/denial.ts';
import { RosterError } from '../../../core/errors.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { toErrorMessage } from '../../../lib/log/log.ts';
import { InvalidRecord } from '../../../model/invalid-record.ts';
import { parseObjectOrEmpty } from '../../../model/json.ts';
import type { Instance } from '../../../model/services/instance.ts';
import { parseInstanceRecord } from '../../../model/services/layout.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { NO_PORT } from '../../definitions/native/definition.ts';
import { RECOVERED_CHECK } from '../../definitions/native/registration.ts';
import type { SourceContext } from '../../definitions/source-context.ts';
import { fullName } from '../../service/service.ts';
import type { Sink } from '../../service/sink.ts';
import { REGISTRATIONS_MAX, type Registrations } from '../../sources/api/registrations.ts';
import type { Source } from '../../sources/source.ts';
import { toBatches } from '../../write/plan.ts';
import { listLeasedKeys, type Registry } from '../../write/registries/registry.ts';

/** Short, because the records expire with the previous agent's leases. */
const RETRY_MS = 500;
const CALL_TIMEOUT_MS = 2_000;

export interface UnsavedRegistrationsDeps {
  readonly registrations: Registrations;
  readonly registry: Registry;
  readonly leases: readonly bigint[];
  /** The root of the `json` layout, whose records say where an instance is defined. */
  readonly root: string;
}

interface StoredRegistration {
  readonly instance: Instance;
  readonly hasWeightOverride: boolean;
}

export class UnsavedRegistrations implements Source {
  readonly name = 'unsaved';
  readonly #deps: UnsavedRegistrationsDeps;
  readonly #stop = new AbortController();
  /** The instances that callers have deregistered while the store was unreachable. */
  readonly #deregistered = new Set<string>();
  #done: Promise<void> | undefined;

  constructor(deps: UnsavedRegistrationsDeps) {
    this.#deps = deps;
  }

  start(sink: Sink, context: SourceContext): void {
    this.#deps.registrations.onDeregister = (service) => {
      if (this.#deregistered.size < REGISTRATIONS_MAX) this.#deregistered.add(service);
    };
    this.#done = this.#recover(context).then(() => {
      this.#deps.registrations.onDeregister = undefined;
      // The agent deletes a previous run's keys only after this.
      if (!this.#stop.signal.aborted) sink.ready();
    });
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#done;
  }

  async #recover(context: SourceContext): Promise<void> {
    const { registrations } = this.#deps;
    for (const stored of await this.#readWithRetries()) {
      const service = fullName(stored.instance);
      if (stored.instance.node !== context.hostname) continue;
      const request = { form: 'api', body: toRequestBody(stored, context), isRecovered: true };
      const isKnown = (): boolean => registrations.get(service) !== undefined || this.#deregistered.has(service);
      try {
        if (await registrations.registerUnless(request, isKnown))
          context.log.warn({ service }, 'recovered a registration without its checks; register the service again');
      } catch (error) {
        const fields = { service, reason: toErrorMessage(error) };
        context.log.error(fields, 'cannot restore a registration; register the service again');
      }
    }
  }

  async #readWithRetries(): Promise<StoredRegistration[]> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      try {
        return await this.#read({ signal, timeoutMs: CALL_TIMEOUT_MS });
      } catch (error) {
        if (!(error instanceof RosterError) && !signal.aborted) throw error;
        await sleep(RETRY_MS, signal);
      }
    }
    return [];
  }

  async #read(options: CallOptions): Promise<StoredRegistration[]> {
    const { registry, leases, root } = this.#deps;
    const read = async (keys: readonly string[]) => (await registry.read(keys, options).catch(ignoreDenial)) ?? [];
    const keys = (await listLeasedKeys(registry, leases, options)).filter((key) => key.startsWith(root));
    const found: StoredRegistration[] = [];
    for (const batch of toBatches(keys)) {
      const instances = (await read(batch)).flatMap((pair) => {
        if (pair === undefined || parseObjectOrEmpty(pair.value).origin !== 'api') return [];
        const record = parseInstanceRecord(pair.key.slice(root.length), pair.value);
        return record instanceof InvalidRecord || record.instance.consul !== undefined ? [] : record.instance;
      });
      if (instances.length === 0) continue;
      const overrides = await read(instances.map((instance) => OVERRIDES_PREFIX + fullName(instance)));
      for (const [at, instance] of instances.entries())
        found.push({ instance, hasWeightOverride: 'weight' in parseObjectOrEmpty(overrides[at]?.value ?? '{}') });
    }
    return found;
  }
}

/** Omits what the agent adds to a registration: its address, its tags, and an operator's weight. */
function toRequestBody({ instance, hasWeightOverride }: StoredRegistration, context: SourceContext): object {
  const { name, id, ip, port, protocol, tags, attrs, addresses, routes } = instance;
  const added = [...context.tags, ...(protocol === 'tcp' ? [] : [protocol])];
  const { weight: _weight, ...unweighted } = attrs;
  const state = instance.host?.state ?? instance.state;
  return {
    name,
    id,
    protocol,
    port: port === 0 ? NO_PORT : port,
    tags: tags.filter((tag) => !added.includes(tag)),
    attrs: hasWeightOverride ? unweighted : attrs,
    ...(ip !== context.ownAddress() && { ip }),
    ...(Object.keys(addresses).length > 0 && { addresses }),
    ...(routes && { routes }),
    // Losing its check must not make an instance usable.
    ...((state === 'failing' || state === 'starting') && { check: RECOVERED_CHECK }),
  };
}

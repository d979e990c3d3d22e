/**
 * The source of services that programs register over HTTP. Registrations with `keep` are saved in the state folder and
 * registered again when the agent restarts.
 */

import { type Logger, messageOf } from '../../lib/host/log.ts';
import { fullName } from '../desired.ts';
import { type CheckDefinition, makeCheck } from '../health/definition.ts';
import type { Service } from '../service.ts';
import type { Sink, Source, SourceContext } from '../source.ts';
import { Refusal } from './refusal.ts';
import type { RegisteredCheck, Registration, RegistrationForm } from './registration.ts';
import type { SavedFile, StateFolder } from './state-folder.ts';
import { type CheckKind, type CheckStatus, TrackedCheck } from './tracked-check.ts';

/** Limit on the services that are registered over the API at the same time. */
export const REGISTRATIONS_MAX = 5_000;
/** Limit on the checks of one service. */
export const CHECKS_MAX = 20;
/** A TTL probe only reads memory, so a short interval costs nothing. */
const TTL_INTERVAL_MS = 100;

/** A registered service with its checks, as callers see it. */
export interface Registered {
  readonly service: Service;
  readonly alias?: string | undefined;
  readonly checks: readonly TrackedCheck[];
  /** The request that registered the service. */
  readonly request: { readonly form: string; readonly body: unknown };
}

interface Entry extends Registered {
  readonly keep: boolean;
  /** The {@link passingTtls} when the registration was last saved. */
  saved?: string;
}

export interface RegistrationsOptions {
  /** How to read the body of a request, by the name of its form. */
  readonly forms: Readonly<Record<string, RegistrationForm>>;
  /** Where registrations with `keep` are saved. */
  readonly state?: StateFolder | undefined;
  /** Whether a service may have a check that runs a command on this host. */
  readonly allowCommands: boolean;
  /** Called after every result of a check. */
  readonly onResult?: () => void;
}

export class Registrations implements Source {
  readonly name = 'api';
  readonly #options: RegistrationsOptions;
  /** By {@link fullName}. */
  readonly #entries = new Map<string, Entry>();
  readonly #byAlias = new Map<string, Entry>();
  readonly #byCheck = new Map<string, Entry>();
  #sink: Sink | undefined;
  #context: SourceContext | undefined;
  /** The last change. Changes run one after another, so that memory and disk agree. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: RegistrationsOptions) {
    this.#options = options;
  }

  start(sink: Sink, context: SourceContext): void {
    this.#sink = sink;
    this.#context = context;
    void this.#inTurn(() => this.#restore(context.log)).then(() => sink.ready());
  }

  async close(): Promise<void> {
    await this.#last;
  }

  get hostname(): string {
    return this.#context?.hostname ?? '';
  }

  /** The address that services without one get; undefined if this host has none that others can reach. */
  get address(): string | undefined {
    return this.#context?.ownAddress();
  }

  get(service: string): Registered | undefined {
    return this.#entries.get(service);
  }

  /** Returns the service that the caller has registered with this id. */
  byAlias(alias: string): Registered | undefined {
    return this.#byAlias.get(alias);
  }

  /** Returns the service that has the check with this id. */
  byCheck(check: string): Registered | undefined {
    return this.#byCheck.get(check);
  }

  all(): Registered[] {
    return [...this.#entries.values()];
  }

  /** Returns what {@link register} would register. @throws Refusal */
  parse(form: string, body: unknown): Registration {
    const { forms, state } = this.#options;
    return forms[form]!(body, this.#context!, state !== undefined);
  }

  /**
   * Registers a service, or replaces the registration with the same name and id. Rejects with a {@link Refusal}.
   * `vet` can refuse the service before anything changes.
   */
  register(form: string, body: unknown, vet: (service: Service) => void = () => {}): Promise<Registered> {
    return this.#inTurn(async () => {
      const registration = this.parse(form, body);
      vet(registration.service);
      const name = fullName(registration.service);
      if (!this.#entries.has(name) && this.#entries.size >= REGISTRATIONS_MAX) {
        throw new Refusal(
          503,
          `this agent has reached the limit of ${REGISTRATIONS_MAX} services registered through its API`,
        );
      }
      const entry = this.#entry(registration, { form, body });
      const replaced = new Set([this.#byAlias.get(entry.alias ?? ''), this.#entries.get(name)]);
      const taken = entry.checks.find(({ id }) => this.#byCheck.has(id) && !replaced.has(this.#byCheck.get(id)));
      if (taken !== undefined) throw new Refusal(409, `the check ID "${taken.id}" is already used by another service`);
      // A new check that begins as passing has its TTL to send the first heartbeat.
      for (const [i, tracked] of entry.checks.entries()) {
        if (tracked.check.initiallyUp && !this.#byCheck.has(tracked.id)) {
          tracked.report(registration.checks[i]!.status ?? 'passing', '', this.#context!.checks.heartbeats);
        }
      }
      if (entry.keep) await this.#save(entry);
      for (const before of replaced) if (before !== undefined) await this.#remove(before, entry);
      this.#adopt(entry);
      return entry;
    });
  }

  /** Resolves with false if the service is not registered over the API. With `only`, later registrations stay. */
  deregister(service: string, only?: Registered): Promise<boolean> {
    return this.#inTurn(async () => {
      const entry = this.#entries.get(service);
      if (entry === undefined || (only !== undefined && entry !== only)) return false;
      await this.#remove(entry);
      return true;
    });
  }

  /** Records the status of one check with a TTL, or of all of them. */
  report(service: string, status: CheckStatus, output: string, check?: string): void {
    for (const tracked of this.#entries.get(service)?.checks ?? []) {
      if (check === undefined || tracked.id === check) tracked.report(status, output, this.#context!.checks.heartbeats);
    }
  }

  #inTurn<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#last.then(change);
    this.#last = result.catch(() => {});
    return result;
  }

  #entry({ service, alias, checks, keep }: Registration, request: Entry['request']): Entry {
    if (checks.length > CHECKS_MAX) throw new Refusal(400, `a service is limited to ${CHECKS_MAX} checks`);
    const firstTtl = checks.find(({ definition }) => definition.ttl !== undefined);
    const tracked = checks.map((check) => this.#track(service, check, check === firstTtl));
    return {
      service: { ...service, checks: tracked.map(({ check }) => check) },
      alias,
      checks: tracked,
      keep,
      request,
    };
  }

  #track(service: Service, registered: RegisteredCheck, isFirstTtl: boolean): TrackedCheck {
    const { id, definition, place, deregisterAfterMs } = registered;
    if (definition.command !== undefined && !this.#options.allowCommands) {
      throw new Refusal(
        403,
        'command checks are disabled for API clients; start the agent with --api-commands, or define the service ' +
          'in a file',
      );
    }
    const { checks } = this.#context!;
    const name = fullName(service);
    const { ttl } = definition;
    // Heartbeats for the service as a whole are recorded under its name.
    const heartbeat = ttl === undefined ? undefined : isFirstTtl ? name : `${name} ${id}`;
    let check = makeCheck(definition, { ...service, ...place }, checks);
    if (heartbeat !== undefined) {
      check = { ...check, intervalMs: TTL_INTERVAL_MS, probe: checks.heartbeats.probe(heartbeat, ttl!) };
    }
    const onResult = (result: TrackedCheck): void => this.#noteResult(name, result);
    const tracked = new TrackedCheck({ id, kind: kindOf(definition), check, heartbeat, deregisterAfterMs, onResult });
    const before = this.#byCheck.get(id)?.checks.find((check) => check.id === id);
    if (before?.key === tracked.key && this.#entries.get(name)?.checks.includes(before)) {
      // The health monitor goes on running an unchanged check.
      before.deregisterAfterMs = deregisterAfterMs;
      return before;
    }
    if (before?.hasTtl && before.status !== 'critical') tracked.report(before.status, before.output, checks.heartbeats);
    return tracked;
  }

  #noteResult(name: string, tracked: TrackedCheck): void {
    const entry = this.#entries.get(name);
    if (!entry?.checks.includes(tracked)) return;
    this.#options.onResult?.();
    const { deregisterAfterMs = Number.POSITIVE_INFINITY, criticalMs, output: reason } = tracked;
    if (criticalMs >= deregisterAfterMs) {
      this.#context!.log.warn({ service: name, reason }, 'service deregistered because its health check kept failing');
      void this.deregister(name, entry);
    } else if (entry.keep && tracked.hasTtl && passingTtls(entry) !== entry.saved) {
      void this.#inTurn(async () => {
        if (this.#entries.get(name) === entry) await this.#save(entry);
      }).catch((error) =>
        this.#context!.log.warn({ service: name, reason: messageOf(error) }, 'cannot save the check status'),
      );
    }
  }

  async #save(entry: Entry): Promise<void> {
    const passing = passingTtls(entry);
    entry.saved = passing;
    try {
      await this.#options.state!.save(fullName(entry.service), {
        ...entry.request,
        passing: passing === '' ? [] : passing.split('\n'),
        hasDeadlines: true,
      });
    } catch (error) {
      throw new Refusal(500, `cannot save the registration to the state directory: ${messageOf(error)}`);
    }
  }

  #adopt(entry: Entry): void {
    const name = fullName(entry.service);
    this.#entries.set(name, entry);
    if (entry.alias !== undefined) this.#byAlias.set(entry.alias, entry);
    for (const { id } of entry.checks) this.#byCheck.set(id, entry);
    this.#sink?.set(`api:${name}`, [entry.service]);
  }

  /** With `next`, which replaces the entry, what both have in common stays. */
  async #remove(entry: Entry, next?: Entry): Promise<void> {
    const name = fullName(entry.service);
    const replaced = next !== undefined && fullName(next.service) === name;
    if (entry.keep && !(replaced && next.keep)) await this.#options.state?.remove(name);
    this.#entries.delete(name);
    if (entry.alias !== undefined) this.#byAlias.delete(entry.alias);
    for (const { id } of entry.checks) this.#byCheck.delete(id);
    if (!replaced) this.#sink?.set(`api:${name}`, []);
  }

  async #restore(log: Logger): Promise<void> {
    const { state, forms } = this.#options;
    let files: readonly SavedFile[] = [];
    try {
      files = (await state?.load()) ?? [];
    } catch (error) {
      log.error({ reason: messageOf(error) }, 'cannot read the state directory; saved registrations were not restored');
      this.#sink?.set('api:state', [], false);
    }
    for (const { file, saved } of files) {
      try {
        const form = forms[saved?.form ?? ''];
        if (saved === undefined || form === undefined) throw new Error('the file is corrupt');
        const entry = this.#entry(form(saved.body, this.#context!, true), saved);
        if (saved.hasDeadlines) entry.saved = saved.passing.join('\n');
        // Version 0.2.0 saved no deadlines, so its passing checks get a full TTL.
        const passing = saved.hasDeadlines ? [] : saved.passing;
        for (const check of entry.checks) {
          if (passing.includes(check.id)) check.report('passing', '', this.#context!.checks.heartbeats);
        }
        this.#adopt(entry);
      } catch (error) {
        log.error({ file, reason: messageOf(error) }, 'cannot restore a registration; register the service again');
        this.#sink?.set(`api:${file}`, [], false);
      }
    }
  }
}

function kindOf({ http, tcp, grpc, ttl }: CheckDefinition): CheckKind {
  if (ttl !== undefined) return 'ttl';
  if (http !== undefined) return 'http';
  if (tcp !== undefined) return 'tcp';
  return grpc === undefined ? 'script' : 'grpc';
}

function passingTtls({ checks }: Registered): string {
  return checks
    .filter((check) => check.hasTtl && check.status !== 'critical')
    .map(({ id }) => id)
    .join('\n');
}

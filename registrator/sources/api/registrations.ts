/**
 * The source for services registered over HTTP or in Consul definition files. Registrations are saved in the state
 * directory and restored when the agent restarts.
 */
import { existsSync } from 'node:fs';
import { readBootId } from '../../../lib/host/boot.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import type { ReportedProblem } from '../../../model/fleet/node-record.ts';
import type { CheckStatus } from '../../../model/services/check-result.ts';
import { HostnameResolver } from '../../address/hostnames.ts';
import {
  CHECKS_MAX,
  type RegisteredCheck,
  type RegistrationParser,
  type RegistrationRequest,
  type ServiceRegistration,
} from '../../definitions/native/registration.ts';
import type { SourceContext } from '../../definitions/source-context.ts';
import { withDefaultCheck } from '../../health/default-check.ts';
import { RequestError } from '../../request-error.ts';
import { type AgentService, fullName } from '../../service/service.ts';
import type { Sink } from '../../service/sink.ts';
import type { Source } from '../source.ts';
import type { SavedFile, StateDirectory } from './state-directory.ts';
import { TrackedCheck } from './tracked-check.ts';

/** Maximum number of services registered through the API at any one time. */
export const REGISTRATIONS_MAX = 5_000;

/** The caller's view of a registered service and its checks. */
export interface RegisteredService {
  readonly service: AgentService;
  readonly checks: readonly TrackedCheck[];
  /** The request that registered the service. */
  readonly request: RegistrationRequest;
}

interface Entry extends RegisteredService {
  readonly keep: boolean;
  readonly isKeptByDefault: boolean;
  /** The result of {@link computePassingTtlsKey} when the registration was last saved. */
  savedTtlsKey?: string;
  /** Stops listening for heartbeats. */
  unsubscribe?: () => void;
}

export interface RegistrationsOptions {
  /** Request body parsers, keyed by format name. */
  readonly parsers: Readonly<Record<string, RegistrationParser>>;
  /** Where registrations are saved. */
  readonly state?: StateDirectory | undefined;
  /** Whether a service may have a check that runs a command on this host. */
  readonly allowCommands: boolean;
}

export class Registrations implements Source {
  readonly name = 'api';
  readonly #options: RegistrationsOptions;
  /** Keyed by {@link fullName}. */
  readonly #entries = new Map<string, Entry>();
  readonly #byAlias = new Map<string, Entry>();
  readonly #byCheck = new Map<string, Entry>();
  readonly #listeners: (() => void)[] = [];
  /** Errors from restoring saved registrations, keyed by path. */
  readonly #restoreErrors = new Map<string, string>();
  #hostnames: HostnameResolver | undefined;
  #sink: Sink | undefined;
  #context: SourceContext | undefined;
  /** Tail of the change queue. Changes run serially so that memory and disk stay consistent. */
  #queueTail: Promise<unknown> = Promise.resolve();
  /** Called for every deregistration, even of a service that is not registered. */
  onDeregister: ((service: string) => void) | undefined;

  constructor(options: RegistrationsOptions) {
    this.#options = options;
  }

  start(sink: Sink, context: SourceContext): void {
    this.#sink = sink;
    this.#context = context;
    const onChange = (name: string): void => {
      for (const entry of this.#entries.values()) if (entry.service.consul?.hostname === name) this.#publish(entry);
    };
    this.#hostnames = new HostnameResolver({ ...context, onChange });
    void this.#enqueue(() => this.#restore(context.log)).then(() => sink.ready());
  }

  async close(): Promise<void> {
    this.#sink = undefined;
    await this.#queueTail;
    this.#hostnames?.close();
  }

  /** Updates the services that were registered without an address to use the host's current address. */
  readdress(): void {
    void this.#enqueue(async () => {
      const ip = this.address;
      if (ip === undefined) return;
      const context = { ...this.#context!, ownAddress: () => ip };
      const { parsers, state } = this.#options;
      for (const entry of [...this.#entries.values()]) {
        const { request, service } = entry;
        if (service.ip === ip) continue;
        const registration = parsers[request.form]!(request.body, context, state !== undefined);
        if (registration.service.ip === service.ip) continue;
        this.#supersede([entry], this.#createEntry(registration, request, false), registration);
      }
    });
  }

  /** Resolves when the saved registrations have been restored, and all earlier changes are complete. */
  async waitUntilIdle(): Promise<void> {
    await this.#queueTail;
  }

  /** Resolves when every current check has a result or has been removed. */
  async waitForResults(): Promise<void> {
    await Promise.all(this.all().flatMap(({ checks }) => checks.map((check) => check.firstResult)));
  }

  /** Calls `listener` after a check is added, is removed or changes status. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  get problems(): ReportedProblem[] {
    for (const path of this.#restoreErrors.keys()) if (!existsSync(path)) this.#restoreErrors.delete(path);
    const recovered = [...this.#entries].filter(([, { request }]) => request.isRecovered);
    return [
      ...Array.from(this.#restoreErrors, ([subject, reason]) => ({ subject, reason, services: [] })),
      ...recovered.map(([subject, { service }]) => ({
        subject,
        reason: 'any checks that it had were lost in the upgrade from 0.5.0; register it again, or deregister it',
        services: [service.name],
      })),
    ];
  }

  get hostname(): string {
    return this.#context?.hostname ?? '';
  }

  /** The default address for services, or undefined if this host has no externally reachable address. */
  get address(): string | undefined {
    return this.#context?.ownAddress();
  }

  get(service: string): RegisteredService | undefined {
    return this.#entries.get(service);
  }

  /** Returns the service with this Consul ID. */
  findByAlias(alias: string): RegisteredService | undefined {
    return this.#byAlias.get(alias);
  }

  /** Returns the service that owns the check with this ID. */
  findByCheck(check: string): RegisteredService | undefined {
    return this.#byCheck.get(check);
  }

  findCheck(id: string): TrackedCheck | undefined {
    return this.#byCheck.get(id)?.checks.find((check) => check.id === id);
  }

  all(): RegisteredService[] {
    return [...this.#entries.values()];
  }

  /** Parses a request without registering it. @throws Refusal */
  parse(form: string, body: unknown): ServiceRegistration {
    const { parsers, state } = this.#options;
    return parsers[form]!(body, this.#context!, state !== undefined);
  }

  /**
   * Registers a service, or replaces the registration with the same name and ID. Rejects with a {@link RequestError}.
   * `validate` can throw to reject the service before anything changes.
   */
  register(
    form: string,
    body: unknown,
    validate?: (registration: ServiceRegistration) => void,
    isProtected = false,
  ): Promise<RegisteredService> {
    return this.update(() => ({ form, body, isProtected }), validate);
  }

  /** Like {@link register}, for a request that depends on the current registration. No other change can interleave. */
  async update(
    change: () => RegistrationRequest,
    validate?: (registration: ServiceRegistration) => void,
  ): Promise<RegisteredService> {
    const registered = await this.#enqueue(() => this.#register(change(), validate));
    await this.#hostnames!.pending(registered.service);
    return registered;
  }

  /** Resolves to false if `isObsolete` returns true once all earlier changes are complete. */
  registerUnless(request: RegistrationRequest, isObsolete: () => boolean): Promise<boolean> {
    return this.#enqueue(async () => {
      if (isObsolete()) return false;
      await this.#register(request);
      return true;
    });
  }

  async #register(
    request: RegistrationRequest,
    validate?: (registration: ServiceRegistration) => void,
  ): Promise<Entry> {
    const { log } = this.#context!;
    const registration = this.parse(request.form, request.body);
    validate?.(registration);
    const name = fullName(registration.service);
    const replaced = this.#findReplaced(registration);
    const entry = this.#createEntry(registration, request, false);
    try {
      if (entry.keep) await this.#save(entry);
    } catch (error) {
      // A full disk must not keep an instance out of service.
      if (!entry.isKeptByDefault) throw error;
      log.warn({ service: name, reason: toErrorMessage(error) }, 'the registration will not survive a restart');
    }
    for (const previous of replaced)
      if (!entry.keep || fullName(previous.service) !== name) await this.#removeSaved(previous);
    this.#supersede(replaced, entry, registration);
    for (const reason of replaced.length === 0 ? (registration.omissions ?? []) : [])
      log.warn({ service: name, reason }, 'part of a service definition is not supported');
    return entry;
  }

  /**
   * Resolves to false if the service is not registered through the API. With `only`, removes that registration but not
   * a later one.
   */
  deregister(service: string, only?: RegisteredService): Promise<boolean> {
    return this.#enqueue(async () => {
      this.onDeregister?.(service);
      const entry = this.#entries.get(service);
      if (entry === undefined || (only !== undefined && entry !== only)) return false;
      await this.#removeSaved(entry);
      this.#replace([entry]);
      return true;
    });
  }

  /** Records the status of all TTL checks of a service. */
  report(service: string, status: CheckStatus, output: string): void {
    for (const check of this.#entries.get(service)?.checks ?? []) check.report(status, output);
  }

  /** Replaces entries with a new entry whose checks inherit their results. */
  #supersede(replaced: readonly Entry[], entry: Entry, registration: ServiceRegistration): void {
    for (const [at, check] of entry.checks.entries()) {
      const previous = this.findCheck(check.id);
      if (previous === check) check.registered = registration.checks[at]!;
      else if (previous !== undefined && (entry.service.consul || (previous.hasTtl && check.hasTtl)))
        check.inherit(previous);
    }
    this.#replace(replaced, entry);
  }

  #enqueue<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#queueTail.then(change);
    this.#queueTail = result.catch(() => {});
    return result;
  }

  /** Returns the entries with the same store ID or Consul ID. Throws if the registration conflicts with another one. */
  #findReplaced({ service, checks }: ServiceRegistration): Entry[] {
    const holder = this.#entries.get(fullName(service));
    const [alias, holderAlias] = [service.consul?.id, holder?.service.consul?.id];
    if (alias !== undefined && holderAlias !== undefined && alias !== holderAlias) {
      throw new RequestError(
        409,
        `the service ${JSON.stringify(holderAlias)} is already stored as ${service.id}; choose a different ID`,
      );
    }
    const replaced = [...new Set([this.#byAlias.get(alias ?? ''), holder])].filter((entry) => entry !== undefined);
    if (this.#entries.size - replaced.length >= REGISTRATIONS_MAX) {
      throw new RequestError(
        503,
        `this agent has reached the limit of ${REGISTRATIONS_MAX} services from its API and Consul files`,
      );
    }
    const taken = checks.find(({ id }) => this.#byCheck.has(id) && !replaced.includes(this.#byCheck.get(id)!));
    if (taken !== undefined)
      throw new RequestError(409, `the check ID "${taken.id}" is already used by another service`);
    return replaced;
  }

  #createEntry(
    { service, checks, keep, isKeptByDefault = false }: ServiceRegistration,
    request: RegistrationRequest,
    isRestored: boolean,
  ): Entry {
    if (checks.length > CHECKS_MAX) throw new RequestError(400, `a service is limited to ${CHECKS_MAX} checks`);
    const tracked = checks.map((check) => this.#track(service, check, isRestored));
    return {
      service: { ...service, checks: tracked.map(({ check }) => check) },
      checks: tracked,
      keep,
      isKeptByDefault,
      request,
    };
  }

  #track(service: AgentService, registered: RegisteredCheck, isRestored: boolean): TrackedCheck {
    if (registered.definition.command !== undefined && !registered.isFromFile && !this.#options.allowCommands) {
      throw new RequestError(
        403,
        'command checks are disabled for API clients; start the agent with --api-commands, or define the service ' +
          'in a file',
      );
    }
    const name = fullName(service);
    const onResult = (check: TrackedCheck, hasChanged: boolean): void => this.#handleResult(name, check, hasChanged);
    const tracked = new TrackedCheck(registered, { service, context: this.#context!.checks, isRestored, onResult });
    // Reuse an unchanged check, because the health monitor keeps running it.
    return this.#entries.get(name)?.checks.find(({ key }) => key === tracked.key) ?? tracked;
  }

  #handleResult(name: string, tracked: TrackedCheck, hasChanged: boolean): void {
    const entry = this.#entries.get(name);
    if (!entry?.checks.includes(tracked)) return;
    if (hasChanged) {
      this.#publish(entry);
      for (const listener of this.#listeners) listener();
    }
    if (tracked.isOverdue) {
      const fields = { service: name, reason: tracked.output };
      this.#context!.log.warn(fields, 'service deregistered because its health check kept failing');
      void this.deregister(name, entry).catch((error) =>
        this.#context!.log.warn({ service: name, reason: toErrorMessage(error) }, 'cannot deregister the service'),
      );
    } else if (entry.keep && tracked.hasTtl && computePassingTtlsKey(entry) !== entry.savedTtlsKey) {
      void this.#enqueue(async () => {
        if (this.#entries.get(name) === entry) await this.#save(entry);
      }).catch((error) =>
        this.#context!.log.warn({ service: name, reason: toErrorMessage(error) }, 'cannot save the check status'),
      );
    }
  }

  async #save(entry: Entry): Promise<void> {
    const passing = computePassingTtlsKey(entry);
    entry.savedTtlsKey = passing;
    try {
      await this.#options.state!.save(fullName(entry.service), {
        ...entry.request,
        passing: passing === '' ? [] : passing.split('\n'),
        hasDeadlines: true,
        // Without a check, nothing would notice that the application has not come back.
        bootId: entry.isKeptByDefault && entry.checks.length === 0 ? readBootId() : undefined,
      });
      this.#restoreErrors.delete(this.#options.state!.resolvePath(fullName(entry.service)));
    } catch (error) {
      throw new RequestError(500, `cannot save the registration to the state directory: ${toErrorMessage(error)}`);
    }
  }

  async #removeSaved({ keep, service }: Entry): Promise<void> {
    try {
      if (keep) await this.#options.state?.remove(fullName(service));
    } catch (error) {
      // The directory may have been unusable when the service was registered.
      if ((error as NodeJS.ErrnoException).code === 'ENOTDIR') return;
      throw new RequestError(500, `cannot remove the registration from the state directory: ${toErrorMessage(error)}`);
    }
  }

  /** Synchronous, so that a replaced service or check never appears to be missing. */
  #replace(replaced: readonly Entry[], entry?: Entry): void {
    if (entry !== undefined) this.#hostnames!.add(entry.service);
    for (const previous of replaced) this.#drop(previous, entry);
    if (entry !== undefined) this.#adopt(entry);
    for (const listener of this.#listeners) listener();
  }

  #drop({ service, checks, unsubscribe }: Entry, next: Entry | undefined): void {
    const name = fullName(service);
    unsubscribe?.();
    this.#hostnames!.delete(service);
    this.#entries.delete(name);
    this.#byAlias.delete(service.consul?.id ?? '');
    for (const check of checks) {
      this.#byCheck.delete(check.id);
      if (!next?.checks.includes(check)) check.close();
    }
    if (next === undefined || fullName(next.service) !== name) this.#sink?.set(`api:${name}`, []);
  }

  #adopt(entry: Entry): void {
    const { service, checks } = entry;
    const name = fullName(service);
    this.#entries.set(name, entry);
    if (service.consul !== undefined) this.#byAlias.set(service.consul.id, entry);
    for (const { id } of checks) this.#byCheck.set(id, entry);
    entry.unsubscribe = this.#context!.checks.heartbeats.listen(name, (failure) =>
      this.report(name, failure === '' ? 'passing' : 'critical', failure),
    );
    this.#publish(entry);
  }

  #publish({ service, checks }: Entry): void {
    if (this.#hostnames!.pending(service) !== undefined) return;
    const consul = service.consul && { ...service.consul, checks: checks.map((check) => check.published) };
    const resolved = this.#hostnames!.apply(consul ? { ...service, consul } : service);
    this.#sink?.set(`api:${fullName(service)}`, [withDefaultCheck(resolved, this.#context!.checks)]);
  }

  async #restore(log: Logger): Promise<void> {
    const { state, parsers } = this.#options;
    let files: readonly SavedFile[] = [];
    try {
      files = (await state?.load()) ?? [];
    } catch (error) {
      log.error(
        { reason: toErrorMessage(error) },
        'cannot read the state directory; saved registrations were not restored',
      );
      this.#restoreErrors.set(
        state!.path,
        `cannot restore the saved registrations: ${toErrorMessage(error)}; fix the directory and restart`,
      );
      this.#sink?.set('api:state', [], false);
    }
    for (const { file, saved } of files) {
      try {
        const form = parsers[saved?.form ?? ''];
        if (saved === undefined || form === undefined) throw new Error('the file is corrupt');
        if (saved.bootId !== undefined && saved.bootId !== readBootId()) {
          log.info({ file }, 'dropped a registration without a check, because the host has rebooted');
          await state!.removeFile(file);
          continue;
        }
        const entry = this.#createEntry(form(saved.body, this.#context!, true), saved, true);
        await state!.renameToService(file, fullName(entry.service));
        if (saved.hasDeadlines) entry.savedTtlsKey = saved.passing.join('\n');
        // Version 0.2.0 saved no deadlines, so its passing checks get a full TTL.
        const passing = saved.hasDeadlines ? [] : saved.passing;
        for (const check of entry.checks) {
          if (passing.includes(check.id)) check.report('passing', '');
        }
        this.#replace([], entry);
      } catch (error) {
        log.error({ file, reason: toErrorMessage(error) }, 'cannot restore a registration; register the service again');
        this.#restoreErrors.set(
          file,
          `cannot restore a registration: ${toErrorMessage(error)}; register the service again or delete the file`,
        );
        this.#sink?.set(`api:${file}`, [], false);
      }
    }
    await Promise.all(this.all().flatMap(({ service }) => this.#hostnames!.pending(service) ?? []));
  }
}

function computePassingTtlsKey({ checks }: RegisteredService): string {
  return checks
    .filter((check) => check.hasTtl && check.status !== 'critical')
    .map(({ id }) => id)
    .join('\n');
}

/**
 * The source for services registered over HTTP or in Consul definition files. Registrations with `keep` are saved in
 * the state directory and restored when the agent restarts.
 */
import { existsSync } from 'node:fs';
import { type Logger, messageOf } from '../../../lib/host/log.ts';
import type { ReportedProblem } from '../../../model/fleet/node-record.ts';
import type { CheckStatus } from '../../../model/services/check-result.ts';
import { Hostnames } from '../../address/hostnames.ts';
import {
  CHECKS_MAX,
  type RegisteredCheck,
  type Registration,
  type RegistrationForm,
  type RegistrationRequest,
} from '../../definitions/native/registration.ts';
import type { SourceContext } from '../../definitions/source-context.ts';
import { Refusal } from '../../request-error.ts';
import { fullName, type Service } from '../../service/service.ts';
import type { Sink } from '../../service/sink.ts';
import type { Source } from '../source.ts';
import type { SavedFile, StateFolder } from './state-directory.ts';
import { TrackedCheck } from './tracked-check.ts';

/** Maximum number of services registered through the API at any one time. */
export const REGISTRATIONS_MAX = 5_000;

/** The caller's view of a registered service and its checks. */
export interface Registered {
  readonly service: Service;
  readonly checks: readonly TrackedCheck[];
  /** The request that registered the service. */
  readonly request: RegistrationRequest;
}

interface Entry extends Registered {
  readonly keep: boolean;
  /** The result of {@link formatPassingTtls} when the registration was last saved. */
  saved?: string;
  /** Stops listening for heartbeats. */
  forget?: () => void;
}

export interface RegistrationsOptions {
  /** Request body parsers, keyed by format name. */
  readonly forms: Readonly<Record<string, RegistrationForm>>;
  /** Where registrations with `keep` are saved. */
  readonly state?: StateFolder | undefined;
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
  readonly #unrestored = new Map<string, string>();
  #hostnames: Hostnames | undefined;
  #sink: Sink | undefined;
  #context: SourceContext | undefined;
  /** Tail of the change queue. Changes run serially so that memory and disk stay consistent. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: RegistrationsOptions) {
    this.#options = options;
  }

  start(sink: Sink, context: SourceContext): void {
    this.#sink = sink;
    this.#context = context;
    const onChange = (name: string): void => {
      for (const entry of this.#entries.values()) if (entry.service.consul?.hostname === name) this.#publish(entry);
    };
    this.#hostnames = new Hostnames({ ...context, onChange });
    void this.#inTurn(() => this.#restore(context.log)).then(() => sink.ready());
  }

  async close(): Promise<void> {
    this.#sink = undefined;
    await this.#last;
    this.#hostnames?.close();
  }

  /** Updates the services that were registered without an address to use the host's current address. */
  readdress(): void {
    void this.#inTurn(async () => {
      const ip = this.address;
      if (ip === undefined) return;
      const context = { ...this.#context!, ownAddress: () => ip };
      const { forms, state } = this.#options;
      for (const entry of [...this.#entries.values()]) {
        const { request, service } = entry;
        if (service.ip === ip) continue;
        const registration = forms[request.form]!(request.body, context, state !== undefined);
        if (registration.service.ip === service.ip) continue;
        this.#succeed([entry], this.#entry(registration, request, false), registration);
      }
    });
  }

  /** Resolves when the saved registrations have been restored, and all earlier changes are complete. */
  async idle(): Promise<void> {
    await this.#last;
  }

  /** Resolves when every current check has a result or has been removed. */
  async decided(): Promise<void> {
    await Promise.all(this.all().flatMap(({ checks }) => checks.map((check) => check.decided)));
  }

  /** Calls `listener` after a check is added, is removed or changes status. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  get problems(): ReportedProblem[] {
    for (const path of this.#unrestored.keys()) if (!existsSync(path)) this.#unrestored.delete(path);
    return Array.from(this.#unrestored, ([subject, reason]) => ({ subject, reason, services: [] }));
  }

  get hostname(): string {
    return this.#context?.hostname ?? '';
  }

  /** The default address for services, or undefined if this host has no externally reachable address. */
  get address(): string | undefined {
    return this.#context?.ownAddress();
  }

  get(service: string): Registered | undefined {
    return this.#entries.get(service);
  }

  /** Returns the service with this Consul ID. */
  byAlias(alias: string): Registered | undefined {
    return this.#byAlias.get(alias);
  }

  /** Returns the service that owns the check with this ID. */
  byCheck(check: string): Registered | undefined {
    return this.#byCheck.get(check);
  }

  findCheck(id: string): TrackedCheck | undefined {
    return this.#byCheck.get(id)?.checks.find((check) => check.id === id);
  }

  all(): Registered[] {
    return [...this.#entries.values()];
  }

  /** Parses a request without registering it. @throws Refusal */
  parse(form: string, body: unknown): Registration {
    const { forms, state } = this.#options;
    return forms[form]!(body, this.#context!, state !== undefined);
  }

  /**
   * Registers a service, or replaces the registration with the same name and ID. Rejects with a {@link Refusal}.
   * `validate` can throw to reject the service before anything changes.
   */
  register(form: string, body: unknown, vet?: (registration: Registration) => void): Promise<Registered> {
    return this.update(() => ({ form, body }), vet);
  }

  /** Like {@link register}, for a request that depends on the current registration. No other change can interleave. */
  async update(change: () => RegistrationRequest, vet?: (registration: Registration) => void): Promise<Registered> {
    const registered = await this.#inTurn(async () => {
      const request = change();
      const registration = this.parse(request.form, request.body);
      vet?.(registration);
      const name = fullName(registration.service);
      const replaced = this.#findReplaced(registration);
      const entry = this.#entry(registration, request, false);
      if (entry.keep) await this.#save(entry);
      for (const before of replaced) if (!entry.keep || fullName(before.service) !== name) await this.#unsave(before);
      this.#succeed(replaced, entry, registration);
      for (const reason of replaced.length === 0 ? (registration.omissions ?? []) : []) {
        this.#context!.log.warn({ service: name, reason }, 'part of a service definition is not supported');
      }
      return entry;
    });
    await this.#hostnames!.pending(registered.service);
    return registered;
  }

  /**
   * Resolves to false if the service is not registered through the API. With `only`, removes that registration but not
   * a later one.
   */
  deregister(service: string, only?: Registered): Promise<boolean> {
    return this.#inTurn(async () => {
      const entry = this.#entries.get(service);
      if (entry === undefined || (only !== undefined && entry !== only)) return false;
      await this.#unsave(entry);
      this.#replace([entry]);
      return true;
    });
  }

  /** Records the status of all TTL checks of a service. */
  report(service: string, status: CheckStatus, output: string): void {
    for (const check of this.#entries.get(service)?.checks ?? []) check.report(status, output);
  }

  /** Replaces entries with a new entry whose checks inherit their results. */
  #succeed(replaced: readonly Entry[], entry: Entry, registration: Registration): void {
    for (const [at, check] of entry.checks.entries()) {
      const before = this.findCheck(check.id);
      if (before === check) check.registered = registration.checks[at]!;
      else if (before !== undefined && (entry.service.consul || (before.hasTtl && check.hasTtl))) check.inherit(before);
    }
    this.#replace(replaced, entry);
  }

  #inTurn<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#last.then(change);
    this.#last = result.catch(() => {});
    return result;
  }

  /** Returns the entries with the same store ID or Consul ID. Throws if the registration conflicts with another one. */
  #findReplaced({ service, checks }: Registration): Entry[] {
    const holder = this.#entries.get(fullName(service));
    const [alias, holderAlias] = [service.consul?.id, holder?.service.consul?.id];
    if (alias !== undefined && holderAlias !== undefined && alias !== holderAlias) {
      throw new Refusal(
        409,
        `the service ${JSON.stringify(holderAlias)} is already stored as ${service.id}; choose a different ID`,
      );
    }
    const replaced = [...new Set([this.#byAlias.get(alias ?? ''), holder])].filter((entry) => entry !== undefined);
    if (this.#entries.size - replaced.length >= REGISTRATIONS_MAX) {
      throw new Refusal(
        503,
        `this agent has reached the limit of ${REGISTRATIONS_MAX} services from its API and Consul files`,
      );
    }
    const taken = checks.find(({ id }) => this.#byCheck.has(id) && !replaced.includes(this.#byCheck.get(id)!));
    if (taken !== undefined) throw new Refusal(409, `the check ID "${taken.id}" is already used by another service`);
    return replaced;
  }

  #entry({ service, checks, keep }: Registration, request: RegistrationRequest, isRestored: boolean): Entry {
    if (checks.length > CHECKS_MAX) throw new Refusal(400, `a service is limited to ${CHECKS_MAX} checks`);
    const tracked = checks.map((check) => this.#track(service, check, isRestored));
    return { service: { ...service, checks: tracked.map(({ check }) => check) }, checks: tracked, keep, request };
  }

  #track(service: Service, registered: RegisteredCheck, isRestored: boolean): TrackedCheck {
    if (registered.definition.command !== undefined && !registered.isFromFile && !this.#options.allowCommands) {
      throw new Refusal(
        403,
        'command checks are disabled for API clients; start the agent with --api-commands, or define the service ' +
          'in a file',
      );
    }
    const name = fullName(service);
    const onResult = (check: TrackedCheck, hasChanged: boolean): void => this.#noteResult(name, check, hasChanged);
    const tracked = new TrackedCheck(registered, { service, context: this.#context!.checks, isRestored, onResult });
    // Reuse an unchanged check, because the health monitor keeps running it.
    return this.#entries.get(name)?.checks.find(({ key }) => key === tracked.key) ?? tracked;
  }

  #noteResult(name: string, tracked: TrackedCheck, hasChanged: boolean): void {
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
        this.#context!.log.warn({ service: name, reason: messageOf(error) }, 'cannot deregister the service'),
      );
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
      this.#unrestored.delete(this.#options.state!.pathOf(fullName(entry.service)));
    } catch (error) {
      throw new Refusal(500, `cannot save the registration to the state directory: ${messageOf(error)}`);
    }
  }

  async #unsave({ keep, service }: Entry): Promise<void> {
    try {
      if (keep) await this.#options.state?.remove(fullName(service));
    } catch (error) {
      throw new Refusal(500, `cannot remove the registration from the state directory: ${messageOf(error)}`);
    }
  }

  /** Synchronous, so that a replaced service or check never appears to be missing. */
  #replace(replaced: readonly Entry[], entry?: Entry): void {
    if (entry !== undefined) this.#hostnames!.add(entry.service);
    for (const before of replaced) this.#drop(before, entry);
    if (entry !== undefined) this.#adopt(entry);
    for (const listener of this.#listeners) listener();
  }

  #drop({ service, checks, forget }: Entry, next: Entry | undefined): void {
    const name = fullName(service);
    forget?.();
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
    entry.forget = this.#context!.checks.heartbeats.listen(name, (failure) =>
      this.report(name, failure === '' ? 'passing' : 'critical', failure),
    );
    this.#publish(entry);
  }

  #publish({ service, checks }: Entry): void {
    if (this.#hostnames!.pending(service) !== undefined) return;
    const consul = service.consul && { ...service.consul, checks: checks.map((check) => check.published) };
    this.#sink?.set(`api:${fullName(service)}`, [this.#hostnames!.apply(consul ? { ...service, consul } : service)]);
  }

  async #restore(log: Logger): Promise<void> {
    const { state, forms } = this.#options;
    let files: readonly SavedFile[] = [];
    try {
      files = (await state?.load()) ?? [];
    } catch (error) {
      log.error({ reason: messageOf(error) }, 'cannot read the state directory; saved registrations were not restored');
      this.#unrestored.set(
        state!.path,
        `cannot restore the saved registrations: ${messageOf(error)}; fix the directory and restart`,
      );
      this.#sink?.set('api:state', [], false);
    }
    for (const { file, saved } of files) {
      try {
        const form = forms[saved?.form ?? ''];
        if (saved === undefined || form === undefined) throw new Error('the file is corrupt');
        const entry = this.#entry(form(saved.body, this.#context!, true), saved, true);
        await state!.claim(file, fullName(entry.service));
        if (saved.hasDeadlines) entry.saved = saved.passing.join('\n');
        // Version 0.2.0 saved no deadlines, so its passing checks get a full TTL.
        const passing = saved.hasDeadlines ? [] : saved.passing;
        for (const check of entry.checks) {
          if (passing.includes(check.id)) check.report('passing', '');
        }
        this.#replace([], entry);
      } catch (error) {
        log.error({ file, reason: messageOf(error) }, 'cannot restore a registration; register the service again');
        this.#unrestored.set(
          file,
          `cannot restore a registration: ${messageOf(error)}; register the service again or delete the file`,
        );
        this.#sink?.set(`api:${file}`, [], false);
      }
    }
    await Promise.all(this.all().flatMap(({ service }) => this.#hostnames!.pending(service) ?? []));
  }
}

function passingTtls({ checks }: Registered): string {
  return checks
    .filter((check) => check.hasTtl && check.status !== 'critical')
    .map(({ id }) => id)
    .join('\n');
}

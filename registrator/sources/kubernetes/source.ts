/**
 * Joins Services, EndpointSlices and Nodes, and reports one group of instances per Service. Reports nothing until all
 * three have been listed, because a partial view would deregister live instances.
 */

import { isDeepStrictEqual } from 'node:util';
import type { Freshness } from '../../../client/mirror/freshness.ts';
import { SetIndex } from '../../../core/util/set-index.ts';
import { Backoff, sleep } from '../../../lib/async/wait.ts';
import { type Logger, toErrorMessage } from '../../../lib/log/log.ts';
import { type AgentService, fullName } from '../../service/service.ts';
import type { Sink } from '../../service/sink.ts';
import type { Source } from '../source.ts';
import type { KubernetesApi } from './api/client.ts';
import { RETRY_MS, Reflector, type ReflectorEvents } from './api/reflector.ts';
import {
  type KubeNode,
  type KubeResource,
  type KubeService,
  type KubeSlice,
  NODES,
  readClusterUid,
  SERVICES,
  SLICES,
} from './api/resources.ts';
import { InstanceDigest } from './digest.ts';
import { ApiFreshness } from './freshness.ts';
import {
  evaluateService,
  type InstanceOptions,
  isInvalid,
  REGISTER_ANNOTATION,
  type ServiceOutcome,
} from './instances.ts';
import { type NamedPorts, resolveNamedPorts, type ServiceObjects } from './targets.ts';

export class KubernetesSource implements Source {
  readonly name = 'kubernetes';
  readonly #api: KubernetesApi;
  readonly #options: InstanceOptions;
  readonly #log: Logger;
  readonly #stopController = new AbortController();
  readonly #freshness: ApiFreshness;
  readonly #services: Reflector<KubeService>;
  readonly #slices: Reflector<KubeSlice>;
  readonly #nodes: Reflector<KubeNode>;
  /** This and the following collections are keyed by the Service's `<namespace>/<name>`. */
  readonly #namedPorts = new Map<string, NamedPorts>();
  readonly #slicesByService = new SetIndex<KubeSlice>();
  /** The last annotations that were valid, used as a fallback. Kept only in memory, so a restarted replica has none. */
  readonly #lastValidAnnotations = new Map<string, KubeService['annotations']>();
  readonly #reportedInstances = new Map<string, readonly AgentService[]>();
  readonly #problems = new Map<string, readonly string[]>();
  /** Services with configuration errors that drop instances or routes, or reset their weight. */
  readonly #invalidServices = new Set<string>();
  /** Services to recompute in the next flush. */
  readonly #changedServices = new Set<string>();
  readonly #digest = new InstanceDigest();
  #flushHandle: NodeJS.Immediate | undefined;
  #sink: Sink | undefined;
  #onListed: (() => void) | undefined;
  #isReady = false;
  #uid: string | undefined;
  #runLoop: Promise<void> | undefined;
  /** All replicas report under the same node name, so only the leader reports problems. */
  isLeader: () => boolean = () => true;

  constructor(api: KubernetesApi, options: InstanceOptions, log: Logger) {
    this.#api = api;
    this.#options = options;
    this.#log = log;
    this.#freshness = new ApiFreshness(log);
    this.#services = this.#createReflector(SERVICES, (key) => this.#changedServices.add(key));
    this.#slices = this.#createReflector(SLICES, (_key, before, after) => {
      if (before) this.#slicesByService.delete(before.service, before);
      if (after) this.#slicesByService.add(after.service, after);
      for (const slice of [before, after]) if (slice) this.#changedServices.add(slice.service);
    });
    this.#nodes = this.#createReflector(NODES, (name) => {
      // Before the first flush, every Service is already marked as changed.
      if (!this.#isReady) return;
      for (const { service, endpoints } of this.#slices.objects.values()) {
        if (endpoints.some(({ node }) => node === name)) this.#changedServices.add(service);
      }
    });
  }

  /** The cluster's UID, or undefined until the API server has responded. */
  get uid(): string | undefined {
    return this.#uid;
  }

  /** Identical on replicas that have reported the same instances. */
  get digest(): string | undefined {
    return this.#isReady ? this.#digest.value : undefined;
  }

  get freshness(): Freshness {
    const freshness = this.#freshness.read();
    if (this.#isReady || freshness.state === 'stale') return freshness;
    return { state: 'stale', cause: 'starting', reason: 'the first lists are incomplete', confirmedAt: undefined };
  }

  /** Whether a {@link resync} is making progress. In a large cluster, the cache can go stale before it finishes. */
  get isResyncing(): boolean {
    return this.#reflectors.some(({ isListing }) => isListing);
  }

  get errors(): string[] {
    return [...this.#problems].flatMap(([service, problems]) => problems.map((problem) => `${service}: ${problem}`));
  }

  get problems(): { subject: string; reason: string; services: string[] }[] {
    return (this.isLeader() ? [...this.#invalidServices].sort() : []).map((key) => ({
      subject: `Kubernetes Service ${key}`,
      reason: this.#problems.get(key)!.join('; '),
      // A Service without instances is reported under its default name.
      services: [
        ...new Set(this.#reportedInstances.get(key)?.map(({ name }) => name) ?? [key.slice(key.indexOf('/') + 1)]),
      ],
    }));
  }

  start(sink: Sink): void {
    this.#sink = sink;
    this.#runLoop = this.#run(this.#stopController.signal);
  }

  /**
   * Relists everything and resolves once the sink has state newer than this call. Never resolves if superseded by
   * another call.
   */
  resync(): Promise<void> {
    for (const reflector of this.#reflectors) reflector.relist();
    return new Promise((resolve) => {
      this.#onListed = resolve;
    });
  }

  async close(): Promise<void> {
    this.#stopController.abort();
    this.#freshness.close();
    await this.#runLoop;
    clearImmediate(this.#flushHandle);
  }

  get #reflectors() {
    return [this.#services, this.#slices, this.#nodes];
  }

  async #run(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(RETRY_MS.first, RETRY_MS.longest);
    while (this.#uid === undefined && !signal.aborted) {
      try {
        this.#uid = await readClusterUid(this.#api, signal);
      } catch (error) {
        // The first successful Service list clears this failure.
        this.#freshness.fail(SERVICES.path, error);
        await sleep(backoff.next(), signal);
      }
    }
    await Promise.all(this.#reflectors.map((reflector) => reflector.run(signal)));
  }

  #createReflector<T>(resource: KubeResource<T>, onChange: ReflectorEvents<T>['onChange']): Reflector<T> {
    // Deferring the flush lets a burst of events recompute each Service only once.
    const scheduleFlush = (): void => {
      this.#flushHandle ??= setImmediate(() => this.#flush());
    };
    return new Reflector(this.#api, resource, {
      onChange(...change) {
        onChange(...change);
        scheduleFlush();
      },
      onConfirmed: () => {
        this.#freshness.confirm(resource.path);
        scheduleFlush();
      },
      onFailure: (error) => {
        this.#log.debug({ reason: toErrorMessage(error) }, 'Kubernetes request failed; listing again');
        this.#freshness.fail(resource.path, error);
      },
    });
  }

  #flush(): void {
    this.#flushHandle = undefined;
    // Changes accumulate until every list is complete, so the sink never sees a partial view.
    if (!this.#reflectors.every(({ isListed }) => isListed)) return;
    for (const key of this.#changedServices) this.#report(key);
    this.#changedServices.clear();
    if (!this.#isReady) this.#sink?.ready();
    this.#isReady = true;
    this.#onListed?.();
  }

  #report(key: string): void {
    const service = this.#services.objects.get(key);
    const slices = [...this.#slicesByService.get(key)];
    if (service?.annotations[REGISTER_ANNOTATION] === undefined) this.#lastValidAnnotations.delete(key);
    if (service === undefined) this.#recordProblems(key, []);
    this.#invalidServices.delete(key);
    const namedPorts =
      service?.annotations[REGISTER_ANNOTATION] === undefined
        ? undefined
        : resolveNamedPorts(service, slices, this.#namedPorts.get(key));
    if (namedPorts?.size) this.#namedPorts.set(key, namedPorts);
    else this.#namedPorts.delete(key);
    const outcome =
      service && this.#evaluateWithFallback(key, { service, slices, namedPorts, nodes: this.#nodes.objects });
    const previous = new Map(this.#reportedInstances.get(key)?.map((instance) => [fullName(instance), instance]));
    const instances = (outcome?.ports ?? [])
      .flatMap((port) => port.instances)
      .map((instance) => mergeWithPrevious(previous.get(fullName(instance)), instance));
    if (instances.length > 0) this.#reportedInstances.set(key, instances);
    else if (!this.#reportedInstances.delete(key)) return;
    this.#warnIfRenamed(key, [...previous.values()], instances);
    this.#digest.set(key, instances);
    this.#sink?.set(`kubernetes:${key}`, instances);
  }

  #warnIfRenamed(service: string, before: readonly AgentService[], after: readonly AgentService[]): void {
    const names = new Set(after.map(({ name }) => name));
    const ids = new Set(after.map(({ id }) => id));
    const renamed = before.find(({ name, id }) => ids.has(id) && !names.has(name));
    if (renamed === undefined) return;
    this.#log.warn(
      { service, from: renamed.name, to: [...names] },
      'the Service is now registered under other names; to keep a name when ports change, set roster.<port>.name',
    );
  }

  /**
   * Falls back to the last valid annotations if the current annotations are invalid. As with definition files, a typo
   * must not empty a service or send traffic to pods with weight 0.
   */
  #evaluateWithFallback(key: string, objects: ServiceObjects): ServiceOutcome {
    const outcome = evaluateService(objects, this.#options);
    if (isInvalid(outcome) || outcome.routeProblems?.length) this.#invalidServices.add(key);
    if (!isInvalid(outcome)) this.#lastValidAnnotations.set(key, objects.service.annotations);
    const annotations = isInvalid(outcome) ? this.#lastValidAnnotations.get(key) : undefined;
    const kept =
      annotations && evaluateService({ ...objects, service: { ...objects.service, annotations } }, this.#options);
    const isKept = kept !== undefined && kept.omission === undefined && !isInvalid(kept);
    this.#recordProblems(key, listProblems(outcome, isKept ? 'keeping its last valid annotations' : 'not registered'));
    return isKept ? kept : outcome;
  }

  #recordProblems(service: string, problems: readonly string[]): void {
    const known = this.#problems.get(service) ?? [];
    for (const reason of problems) {
      if (!known.includes(reason)) this.#log.warn({ service, reason }, 'misconfigured Kubernetes Service');
    }
    if (problems.length === 0) this.#problems.delete(service);
    else this.#problems.set(service, problems);
  }
}

function listProblems({ omission, ports, warnings, routeProblems = [] }: ServiceOutcome, effect: string): string[] {
  if (omission?.isError) return [`${effect}: ${omission.reason}`];
  const errors = ports.flatMap((outcome) =>
    outcome.omission?.isError ? `${outcome.port} is ${effect}: ${outcome.omission.reason}` : [],
  );
  return [...errors, ...routeProblems, ...warnings];
}

/**
 * Preserves the start time of an ongoing failure. Returns the previous object if nothing changed, because later stages
 * cache by object identity.
 */
function mergeWithPrevious(before: AgentService | undefined, instance: AgentService): AgentService {
  const failures = before?.failures ?? [{ check: 'Kubernetes readiness', sinceMs: Date.now(), output: 'not ready' }];
  const after = instance.state === 'failing' ? { ...instance, failures } : instance;
  return before !== undefined && isDeepStrictEqual(before, after) ? before : after;
}

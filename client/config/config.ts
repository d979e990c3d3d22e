/**
 * An application's configuration: the keys under one or more prefixes, merged into a typed object that is kept up to
 * date. All layers are read in one transaction, so a multi-key change is never seen partially applied.
 */

import { hostname } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { GrpcStatus, otherError } from '../../core/errors.ts';
import { byteStringToUtf8 } from '../../core/util/bytes.ts';
import { createDefaultMessage } from '../../core/wire/binary.ts';
import { RangeRequest, type ResponseOp } from '../../core/wire/messages.ts';
import { sleep, withChildSignal } from '../../lib/async/wait.ts';
import { belongsToLayer, mergeLayers } from '../../model/config/layers.ts';
import { type ConfigTree, toPlainObject } from '../../model/config/tree.ts';
import type { Outcome } from '../../model/releases/assignment.ts';
import type { CanaryCandidate } from '../../model/releases/canary.ts';
import { CONFIGURATIONS_PREFIX } from '../../model/releases/prefixes.ts';
import { KEY_SYNTAX, listSchemaLayers } from '../../model/schemas/schema.ts';
import { checkName, createOptionNameCheck, invalidOption } from '../kv/call-options.ts';
import { isDenial, rethrowWithDeniedRange } from '../kv/denial.ts';
import { decodeText, prefixRange, type RequestRange } from '../kv/key.ts';
import type { KeyCalls } from '../kv/key-calls.ts';
import { Live, type LiveOptions } from '../live/live.ts';
import type { Snapshot } from '../live/snapshot-file.ts';
import { type RangeList, readAndConfirm, toLists, waitForChange } from '../mirror/mirror.ts';
import { rejectEncryptedUse } from './encrypted-use.ts';
import type { FallbackRelease, ReleaseSubscription } from './release-subscription.ts';
import type { StandardSchema } from './standard-schema.ts';
import { validate, validateDecrypted } from './validation.ts';

/** Maximum number of layers. Kept below etcd's limit on operations per transaction. */
export const LAYERS_MAX = 100;
/** etcd's default limit on operations per transaction. */
const OPERATIONS_MAX = 128;
/** With releases, each layer takes two operations, and so does each prefix that encloses a layer. */
const RELEASED_LAYERS_MAX = 60;
/** Debounce window: changes within it are read together and trigger a single update. */
const SETTLE_MS = 100;
const FALLBACK_TIMEOUT_MS = 5_000;

/** Options for `RosterClient.config`. */
export interface ConfigOptions<T = ConfigTree> extends LiveOptions {
  /** A schema from Zod, Valibot, ArkType or any other Standard Schema library. All input values are strings. */
  schema?: StandardSchema<T>;
  /**
   * An alternative to `schema`: converts values to the numbers, booleans and lists that the prefixes' JSON Schemas
   * declare.
   */
  typed?: boolean;
  /** The service that this application belongs to. If set, operators can see that the service reads these prefixes. */
  service?: string;
  /**
   * A name for this instance, such as the hostname, that is unique among all instances using this configuration. If
   * set, the instance reports which release it runs and is eligible for canaries.
   */
  instance?: string;
  /** Labels for selecting canary instances other than by name, such as `{ zone: 'a' }`. */
  labels?: Readonly<Record<string, string>>;
  /** Key file for encrypted values; see `rosterctl config encrypt`. Without it, using such a value is an error. */
  secretKeyFile?: string;
  /** Passes encrypted values on unchanged if there is no key file, for an application that decrypts them itself. */
  allowEncrypted?: boolean;
}

const checkConfigOptions = createOptionNameCheck<ConfigOptions<unknown>>({
  schema: 'call',
  typed: 'call',
  snapshot: 'call',
  signal: 'call',
  service: 'data',
  instance: 'data',
  labels: 'data',
  secretKeyFile: 'call',
  allowEncrypted: 'call',
});

/** The outcome of one configuration read. */
export interface Evaluation {
  readonly keys: Snapshot;
  /** False if the keys are invalid or were rejected, in which case an earlier value is in use. */
  readonly isCurrent: boolean;
  /** The prefixes, among those of `releases`, whose canaries are included in the value. */
  readonly canaries: readonly string[];
  /** The release that this instance should run, by the release's prefix, which may enclose several layers. */
  readonly releases: Readonly<Record<string, number>>;
  /** Reports to the store that this instance is running the value, or why it cannot. */
  report(): void;
}

type WaitForChange = (signal: AbortSignal) => Promise<void>;

/** Number of configurations whose reads this process has reported. */
let reportedConfigCount = 0;

/**
 * A live configuration object, which `RosterClient.config` returns. It is an EventEmitter that emits `change` with each
 * new value, `problem` with an error, and `freshness` when it becomes stale or recovers.
 */
export class Config<T = ConfigTree> extends Live<T> {
  readonly #client: KeyCalls;
  readonly #prefixes: readonly string[];
  /** Read and saved like additional layers. Empty without `typed`. */
  readonly #schemaPrefixes: readonly string[];
  readonly #schema: StandardSchema<T> | undefined;
  readonly #secretKeyFile: string | undefined;
  readonly #allowsEncrypted: boolean;
  readonly #service: string | undefined;
  #hasReportedReads = false;
  /** The most recently read keys. */
  #latestSnapshot: Snapshot | undefined;
  /** The rejected drift and its fallback. Cleared when the keys change. */
  #drift: { readonly layers: Snapshot['layers']; readonly reason: Error; readonly stable: FallbackRelease } | undefined;
  readonly #instance: CanaryCandidate | undefined;
  /** Undefined if the user lacks permission to read releases. Without an instance name, also until a layer is empty. */
  #releases: ReleaseSubscription | undefined;
  #hasSubscribed = false;
  /** Re-evaluates the latest keys without rereading them. */
  #reevaluate: (() => Promise<void>) | undefined;
  #evaluation: Promise<unknown> = Promise.resolve();

  constructor(client: KeyCalls, prefixes: string | readonly string[], options: ConfigOptions<T>) {
    checkConfigOptions('config', options);
    const directories = [prefixes].flat().map(toDirectoryPrefix);
    const layersMax = options.instance === undefined ? LAYERS_MAX : RELEASED_LAYERS_MAX;
    const schemaPrefixes = options.typed ? listSchemaLayers(directories) : [];
    if (options.typed && options.schema !== undefined) {
      throw otherError(GrpcStatus.INVALID_ARGUMENT, 'the options typed and schema cannot be combined');
    }
    if (directories.length === 0 || directories.length + schemaPrefixes.length > layersMax) {
      throw otherError(GrpcStatus.INVALID_ARGUMENT, `a configuration requires between 1 and ${layersMax} prefixes`);
    }
    if (options.schema !== undefined && typeof options.schema?.['~standard']?.validate !== 'function') {
      throw invalidOption('schema', 'a Standard Schema (for example, a Zod schema)', options.schema);
    }
    if (options.service !== undefined) checkName('service', options.service);
    if (
      options.secretKeyFile !== undefined &&
      (typeof options.secretKeyFile !== 'string' || options.secretKeyFile === '')
    ) {
      throw invalidOption('secretKeyFile', 'a file path', options.secretKeyFile);
    }
    const instance = parseInstance(options);
    super([...directories, ...schemaPrefixes], client.closed, options);
    this.#schemaPrefixes = schemaPrefixes;
    this.#instance = instance;
    this.#service = options.service;
    this.#client = client;
    this.#prefixes = directories;
    this.#schema = options.schema;
    this.#secretKeyFile = options.secretKeyFile;
    this.#allowsEncrypted = options.allowEncrypted === true;
  }

  protected async follow(signal: AbortSignal): Promise<void> {
    await this.#reportReads(signal);
    this.#hasSubscribed = false;
    if (this.#instance !== undefined) await this.#subscribeToReleases();
    try {
      while (!signal.aborted) {
        const read = await readAndConfirm(this.mirrorOptions(signal), () => this.#read(signal));
        if (read === undefined) return;
        this.#reevaluate = () => this.#enqueueApply(read.snapshot, signal);
        const keysChanged = await this.#watchKeyFile();
        await this.#reevaluate();
        await withChildSignal(signal, (scopedSignal) => {
          const changed = waitForChange(this.#client, read.lists, this.mirrorOptions(scopedSignal));
          return keysChanged === undefined ? changed : Promise.race([changed, keysChanged(scopedSignal)]);
        });
        await sleep(SETTLE_MS, signal);
      }
    } finally {
      void this.#releases?.close();
    }
  }

  /**
   * Rejects the active canaries and reverts to the current keys, even during an outage. Returns false if no canary is
   * active or reverting fails.
   */
  protected async rejectCanaries(reason: Error): Promise<boolean> {
    if (this.#reevaluate === undefined || !this.#releases?.rejectRunningCanaries(reason)) return false;
    return this.#reevaluate().then(
      () => true,
      () => false,
    );
  }

  /**
   * Rejects the current keys and uses the stable releases until the keys change. Returns false if this would not change
   * the value.
   */
  protected async rejectDrift(reason: Error): Promise<boolean> {
    const live = this.#latestSnapshot;
    try {
      const stable = await this.loadStableReleases();
      const rejected = this.value;
      if (stable === undefined || isDeepStrictEqual(await this.interpret(stable.state), rejected)) return false;
      this.#drift = { layers: live!.layers, reason, stable };
      await this.#reevaluate?.();
      return this.value !== rejected;
    } catch {
      // The releases are unreadable or invalid, so there is nothing to fall back to.
      return false;
    }
  }

  protected async loadStableReleases(): Promise<FallbackRelease | undefined> {
    const live = this.#latestSnapshot;
    return live && (await this.#releases?.loadFallbacks(live, AbortSignal.timeout(FALLBACK_TIMEOUT_MS)))?.[0];
  }

  protected noteEvaluation({ report }: Evaluation): void {
    report();
  }

  /** Reports the outcome for an instance that is not running the current value. `prefix` is that of a release. */
  protected reportOutcome(prefix: string, outcome: Outcome): void {
    this.#releases?.report(prefix, outcome);
  }

  /** Whether the application restarts on every change, without coordinating with its other instances. */
  protected get restartsAtOnce(): boolean {
    return false;
  }

  /** The IDs under which the application is registered, if they are known. */
  protected get registeredIds(): readonly string[] | undefined {
    return undefined;
  }

  /** Whether the last value is kept if a released prefix loses all its keys. */
  protected get keepsDeletedPrefixes(): boolean {
    return true;
  }

  /** Resolves once the read that produced the current value has been evaluated. */
  protected get evaluated(): Promise<unknown> {
    return this.#evaluation;
  }

  /** Like `close`, but waits until the reports are removed, so that the client can be closed next. */
  protected async leave(): Promise<void> {
    this.close();
    await this.#releases?.close();
  }

  #enqueueApply(snapshot: Snapshot, signal: AbortSignal): Promise<void> {
    const applied = this.#evaluation.then(() => this.#apply(snapshot, signal));
    this.#evaluation = applied.catch(() => {});
    return applied;
  }

  /** Applies this instance's canaries if they are valid, and otherwise the current keys. */
  async #apply(snapshot: Snapshot, signal: AbortSignal): Promise<void> {
    const releases = this.#releases;
    this.#latestSnapshot = snapshot;
    if (!isDeepStrictEqual(this.#drift?.layers, snapshot.layers)) this.#drift = undefined;
    // Checked first, because a canary that adds a key would hide the deletion.
    const deletion = this.keepsDeletedPrefixes ? await releases?.findDeletion(snapshot, signal) : undefined;
    if (deletion !== undefined) {
      await this.rejected(deletion, () => this.#startFromFallback(snapshot, signal));
      return this.#recordEvaluation({ keys: snapshot, isCurrent: false, canaries: [] }, undefined, deletion);
    }
    const all = releases?.canaries ?? [];
    // Also try omitting each canary, so that one bad canary does not get those of other layers rejected.
    const attempts = [all, ...all.map((omitted) => all.filter((prefix) => prefix !== omitted))];
    let rejection: Error | undefined;
    for (const running of attempts.filter(({ length }) => length > 0)) {
      const loaded = await releases!.loadCanary(snapshot, running, signal);
      const unchanged = loaded instanceof Error ? [] : await this.#listUnchanged(snapshot, loaded, running, signal);
      const error = loaded instanceof Error ? loaded : await this.tried(loaded);
      if (error === undefined)
        return this.#recordEvaluation({ keys: snapshot, isCurrent: true, canaries: running, unchanged }, rejection);
      rejection ??= error;
    }
    const { stable, reason } = this.#drift ?? {};
    if (stable !== undefined) releases?.recordFallback(stable.runs);
    const fallback = this.#instance && (() => this.#startFromFallback(snapshot, signal));
    const isValid = await this.received(stable?.state ?? snapshot, fallback);
    this.#recordEvaluation(
      { keys: snapshot, isCurrent: isValid && stable === undefined, canaries: [] },
      rejection,
      reason,
    );
  }

  /** Lists the canaries that make no difference to the value, for example because a later layer overrides their keys. */
  async #listUnchanged(
    snapshot: Snapshot,
    loaded: Snapshot,
    running: readonly string[],
    signal: AbortSignal,
  ): Promise<string[]> {
    const evaluate = async (state: Snapshot | Error): Promise<T | undefined> =>
      state instanceof Error ? undefined : this.interpret(state).catch(() => undefined);
    const value = await evaluate(loaded);
    const unchanged: string[] = [];
    for (const prefix of value === undefined ? [] : running) {
      const others = running.filter((other) => other !== prefix);
      const without = await evaluate(await this.#releases!.loadCanary(snapshot, others, signal));
      if (isDeepStrictEqual(value, without)) unchanged.push(prefix);
    }
    return unchanged;
  }

  /** `rejection` is the reason a canary is not in use, and `keysError` is the reason the current keys are not. */
  #recordEvaluation(
    { unchanged = [], ...used }: Omit<Evaluation, 'releases' | 'report'> & { unchanged?: readonly string[] },
    rejection: Error | undefined,
    keysError = this.problem,
  ): void {
    const report =
      this.#releases?.recordOutcome(
        { running: used.canaries, unchanged },
        rejection,
        keysError,
        this.#schema !== undefined,
      ) ?? (() => {});
    this.noteEvaluation({ ...used, releases: this.#releases?.listExpectedReleases(used.canaries) ?? {}, report });
  }

  /**
   * Falls back to released values, which are known to have worked, so that broken keys cannot prevent an application
   * from starting.
   */
  async #startFromFallback(snapshot: Snapshot, signal: AbortSignal): Promise<void> {
    for (const { state, runs } of (await this.#releases?.loadFallbacks(snapshot, signal)) ?? []) {
      if ((await this.tried(state)) !== undefined) continue;
      this.#releases?.recordFallback(runs);
      return;
    }
  }

  async #subscribeToReleases(): Promise<void> {
    this.#hasSubscribed = true;
    // Imported lazily, since most applications do not need it.
    const { ReleaseSubscription } = await import('./release-subscription.ts');
    const instance = this.#instance && {
      ...this.#instance,
      instances: this.registeredIds,
      restartsAtOnce: this.restartsAtOnce,
    };
    const rangesMax = OPERATIONS_MAX - this.#prefixes.length - this.#schemaPrefixes.length;
    this.#releases = new ReleaseSubscription(this.#client, this.#prefixes, instance, this.#service, rangesMax);
  }

  protected async interpret(snapshot: Snapshot): Promise<T> {
    const layers = snapshot.layers.slice(0, this.#prefixes.length);
    const decrypted = await this.#decrypt(layers);
    const build = async (values: Snapshot['layers']): Promise<T> => {
      if (this.#schema !== undefined)
        return decrypted === undefined
          ? validate(this.#schema, values)
          : validateDecrypted(this.#schema, values, layers);
      const tree = mergeLayers(values);
      if (this.#schemaPrefixes.length > 0) {
        const { applyTypes } = await import('../../lib/formats/schema/typing.ts');
        Array.from(applyTypes(tree, snapshot.layers.slice(layers.length), KEY_SYNTAX));
      }
      return toPlainObject(tree) as T;
    };
    if (!this.#allowsEncrypted) await rejectEncryptedUse(decrypted ?? layers, build);
    return build(decrypted ?? layers);
  }

  /**
   * Returns undefined if nothing was decrypted. The snapshot file and the reports only ever contain encrypted values.
   */
  async #decrypt(layers: Snapshot['layers']): Promise<Snapshot['layers'] | undefined> {
    if (this.#secretKeyFile === undefined) return undefined;
    // Imported lazily, since most applications do not need it.
    const { decryptLayers: openLayers } = await import('../secrets/decrypt-layers.ts');
    return openLayers(layers, this.#secretKeyFile);
  }

  /** Must be called before the key file is read, so that no later change is missed. */
  async #watchKeyFile(): Promise<WaitForChange | undefined> {
    const file = this.#secretKeyFile;
    if (file === undefined) return undefined;
    const { waitForKeyFileChange: keysChanged, readFileStamp: stampOf } = await import('../secrets/key-file.ts');
    const stamp = await stampOf(file);
    return (signal) => keysChanged(file, stamp, signal);
  }

  async #reportReads(signal: AbortSignal): Promise<void> {
    const service = this.#service;
    if (service === undefined || this.#hasReportedReads) return;
    this.#hasReportedReads = true;
    // Imported lazily, since most applications do not need it.
    const { maintainReadsRecord: keepReads } = await import('../presence/reads.ts');
    const keys = this.#prefixes.map((prefix) => prefix || '/');
    keepReads(this.#client, service, `${hostname()}:${process.pid}:${++reportedConfigCount}`, keys, { signal });
  }

  async #read(signal: AbortSignal): Promise<{ snapshot: Snapshot; lists: (RangeList & RequestRange)[] }> {
    const prefixes = [...this.#prefixes, ...this.#schemaPrefixes];
    const ranges = prefixes.map((prefix) => ({ ...createDefaultMessage(RangeRequest), ...prefixRange(prefix) }));
    const success = [...ranges, ...(this.#releases?.ranges() ?? [])].map((request_range) => ({ request_range }));
    const response = await this.#client.txn({ success }, { signal }).catch(async (error: unknown) => {
      if (!isDenial(error) || !(await this.#dropDeniedReleases(error, signal))) {
        await rethrowWithDeniedRange(error, this.#client, success, { signal });
      }
    });
    if (response === undefined) return this.#read(signal);
    const { responses } = response;
    this.#releases?.read(responses.slice(ranges.length));
    const layers = prefixes.map((prefix, index) => {
      const { kvs } = responses[index]!.response_range!;
      const pairs = kvs
        .map(({ key, value }) => [byteStringToUtf8(key), value] as const)
        .filter(([key]) => belongsToLayer(key, prefix, prefixes))
        .map(([key, value]) => [key.slice(prefix.length), decodeText(value)] as const);
      return { prefix, values: Object.fromEntries(pairs) };
    });
    // Only the releases show whether an empty layer was deleted, and they must be read at the same revision.
    const isEmpty = ({ response_range }: ResponseOp): boolean => response_range!.kvs.length === 0;
    const mayBeDeleted = this.keepsDeletedPrefixes && responses.slice(0, this.#prefixes.length).some(isEmpty);
    if (mayBeDeleted && !this.#hasSubscribed && prefixes.length <= RELEASED_LAYERS_MAX) {
      await this.#subscribeToReleases();
      return this.#read(signal);
    }
    const lists = toLists(
      success.map(({ request_range }) => request_range),
      response,
    );
    return { snapshot: { revision: response.header!.revision, layers }, lists };
  }

  /**
   * Stops reading denied releases, so that an application with access only to its keys still receives them. Returns
   * false if the releases did not cause the denial.
   */
  async #dropDeniedReleases({ message }: Error, signal: AbortSignal): Promise<boolean> {
    const releases = this.#releases;
    if (releases === undefined) return false;
    const { length } = releases.ranges();
    if (await releases.dropDeniedLayers(signal)) return releases.ranges().length < length;
    const prefixes = this.#prefixes.map((prefix) => CONFIGURATIONS_PREFIX + prefix).join(', ');
    if (this.#instance !== undefined)
      process.emitWarning(`cannot read releases for this configuration: ${message}: ${prefixes}`, 'RosterWarning');
    void releases.close();
    this.#releases = undefined;
    return true;
  }
}

function parseInstance({ instance, labels }: ConfigOptions<unknown>): CanaryCandidate | undefined {
  if (instance !== undefined) checkName('instance', instance);
  const isLabels = typeof labels === 'object' && labels !== null;
  if (labels !== undefined && !(isLabels && Object.values(labels).every((value) => typeof value === 'string'))) {
    throw invalidOption('labels', 'an object with string values', labels);
  }
  return instance === undefined ? undefined : { name: instance, labels: labels ?? {} };
}

/** Ensures a trailing slash. Without it, `config/web` would also match `config/website`. */
export function toDirectoryPrefix(prefix: string): string {
  if (typeof prefix !== 'string') throw invalidOption('prefix', 'a string', prefix);
  return prefix === '' || prefix.endsWith('/') ? prefix : `${prefix}/`;
}

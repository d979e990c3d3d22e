/** Changes the configuration through production code and tracks which value each instance should run. */
import { Client } from '../../../../client/etcd/client.ts';
import { ClientStore } from '../../../../client/kv/model-store.ts';
import { ProgressReader } from '../../../../client/rollout/progress-reader.ts';
import { listFailures } from '../../../../ctl/commands/diagnose/failing.ts';
import { showStatus } from '../../../../ctl/commands/releases/status.ts';
import { waitForRollout } from '../../../../ctl/commands/releases/wait.ts';
import { CommandError, type Context } from '../../../../ctl/context/context.ts';
import { isCanary } from '../../../../model/releases/canary.ts';
import { formatCanaryKey, formatConfigurationKey, formatReleaseKey } from '../../../../model/releases/key-layout.ts';
import { planEdits, planPromotion, planRollback } from '../../../../model/releases/plan.ts';
import {
  commit,
  type Publication,
  prepareAbort,
  prepareCanary,
  preparePromotion,
  prepareRelease,
} from '../../../../model/releases/publication.ts';
import { type Configuration, ReleaseReader } from '../../../../model/releases/reader.ts';
import { parseRelease } from '../../../../model/releases/release.ts';
import { getNextRelease, parseState } from '../../../../model/releases/state.ts';
import { pauseRollouts, resumeRollouts } from '../../../../model/rollouts/operations.ts';
import { findBlockedMember, type ReportedHalt } from '../../../../model/rollouts/progress.ts';
import { OVERRIDES_PREFIX } from '../../../../model/services/override.ts';
import { nowMs } from '../platform/scheduler.ts';
import { ENDPOINTS, type Store } from '../system/store.ts';
import { GROUP, PREFIX } from './instance.ts';

export const KEY = `${PREFIX}value`;
const AUTHOR = { message: 'simulated', by: 'operator' };

export const formatOverrideKey = (name: string): string => `${OVERRIDES_PREFIX}${GROUP}/${name}`;

export interface ReportedRow {
  readonly name: string;
  readonly state: string;
  readonly cause: string;
}

export class Operator {
  readonly client = new Client({ endpoints: ENDPOINTS, author: '' });
  /** When each value's canary was last aborted. */
  readonly abortedMs = new Map<string, number>();
  readonly canaryValues = new Set<string>();
  /** The values for which the operator has overridden `minAvailable`. */
  readonly waivedValues = new Set<string>();
  readonly #server: Store;
  readonly #store = new ClientStore(this.client);
  readonly #reader = new ReleaseReader(this.#store);

  constructor(server: Store) {
    this.#server = server;
  }

  /** The live value, plus the value of any canary in progress. */
  get values(): string[] {
    const stable = this.#server.get(KEY)!;
    return [...new Set([stable, this.#findCanary()?.value ?? stable])];
  }

  isCanary(name: string): boolean {
    return this.#findCanary()?.selects(name) === true;
  }

  isDrained(name: string): boolean {
    return this.#server.get(formatOverrideKey(name)) !== undefined;
  }

  findExpectedValue(name: string): string {
    const canary = this.#findCanary();
    return canary?.selects(name) ? canary.value : this.#server.get(KEY)!;
  }

  /** This and the following change methods resolve to false if the configuration's state does not allow the change. */
  publish(value: string, canaryShare?: string): Promise<boolean> {
    return this.#change(async (current) => {
      if (current.kind === 'canary' || (canaryShare !== undefined && current.kind === 'unreleased')) return undefined;
      const draft = { ...AUTHOR, changes: planEdits(current, new Map([[KEY, value]])).changes };
      if (canaryShare === undefined) return prepareRelease(current, draft);
      this.canaryValues.add(value);
      return prepareCanary(current, draft, {
        canary: { release: getNextRelease(current), upTo: canaryShare },
        names: [],
        size: '',
      });
    });
  }

  rollBack(): Promise<boolean> {
    return this.#change(async (current) => {
      const number = current.kind === 'stable' ? current.record.previous : 0;
      const record = await this.#reader.readRelease(PREFIX, number);
      if (record === undefined) return undefined;
      const { changes } = planRollback(current, record, { force: true });
      return prepareRelease(current, { ...AUTHOR, changes, source: { number, record } });
    });
  }

  async endCanary(isPromoted: boolean): Promise<boolean> {
    const value = this.#findCanary()?.value;
    const hasEnded = await this.#change(async (current) => {
      if (current.kind !== 'canary') return undefined;
      const record = (await this.#reader.readRelease(PREFIX, current.canary.release))!;
      return isPromoted
        ? preparePromotion(current, record, planPromotion(current, record, { force: true }).changes)
        : prepareAbort(current, record);
    });
    if (hasEnded && !isPromoted && value !== undefined) this.abortedMs.set(value, nowMs());
    return hasEnded;
  }

  async readHalts(): Promise<ReportedHalt[]> {
    return (await new ProgressReader(this.client, {}).read(PREFIX)).flatMap(({ halts }) => halts);
  }

  async isRejected(): Promise<boolean> {
    const state = await this.#reader.readState(PREFIX);
    const behind = (await this.#reader.readSubscribers(state)).filter(({ runs, due }) => runs !== due);
    return (
      state.kind === 'canary' &&
      behind.length > 0 &&
      behind.every(({ rejection }) => rejection?.release === state.canary.release)
    );
  }

  async isBlocked(): Promise<boolean> {
    return (await new ProgressReader(this.client, {}).read(PREFIX)).some(findBlockedMember);
  }

  pause(): Promise<void> {
    return pauseRollouts(this.#store, PREFIX, AUTHOR.by);
  }

  resume(force = false): Promise<void> {
    if (force) for (const value of this.values) this.waivedValues.add(value);
    return resumeRollouts(this.#store, PREFIX, { force });
  }

  /** Runs `--wait`. Resolves to the error message, or undefined on success. */
  async wait(timeout: number, isForCanary = false): Promise<string | undefined> {
    const flags = { wait: true, timeout, ...(isForCanary && { canary: '50%' }) };
    return (await this.#run((context) => waitForRollout(context, PREFIX, flags))).error;
  }

  /** Returns the rows of `config status` and `--wait`, and the instances in `failing`, unless the store has changed meanwhile. */
  async inspect(): Promise<{ status: ReportedRow[]; wait: ReportedRow[]; failing: string[] } | undefined> {
    const { revision } = this.#server;
    const status = await this.#run((context) => showStatus(context, [PREFIX], true));
    const wait = await this.#run((context) => waitForRollout(context, PREFIX, { wait: true, timeout: 1 }));
    const failing = await this.#run((context) => listFailures(context, GROUP));
    if (this.#server.revision !== revision || [status, wait, failing].some(({ output }) => output === ''))
      return undefined;
    return {
      status: JSON.parse(status.output).instances,
      wait: JSON.parse(wait.output).instances,
      failing: JSON.parse(failing.output).map(({ host }: { host: string }) => host),
    };
  }

  async #run(command: (context: Context) => Promise<void>): Promise<{ output: string; error?: string }> {
    let output = '';
    const ignore = () => {};
    const call = { signal: new AbortController().signal };
    const context = {
      client: this.client,
      call,
      io: { stderr: {} },
      globals: { format: 'json' },
      print: (line: string) => (output = line),
      warn: ignore,
      warnOnce: ignore,
    };
    try {
      await command(context as unknown as Context);
      return { output };
    } catch (error) {
      if (error instanceof CommandError || (error as Error).name === 'RosterError')
        return { output, error: (error as Error).message };
      throw error;
    }
  }

  async #change(prepare: (current: Configuration) => Promise<Publication | undefined>): Promise<boolean> {
    const publication = await prepare(await this.#reader.readConfiguration(PREFIX));
    return publication !== undefined && commit(this.#store, publication);
  }

  #findCanary(): { value: string; selects(name: string): boolean } | undefined {
    const get = (key: string) => this.#server.get(key);
    const { state } = parseState(PREFIX, get(formatConfigurationKey(PREFIX)), get(formatCanaryKey(PREFIX)));
    if (state.kind !== 'canary') return undefined;
    const { values, replaces } = parseRelease(get(formatReleaseKey(PREFIX, state.canary.release))!)!;
    // A hotfix overrides the canary's value.
    if (replaces?.value !== get(KEY)) return undefined;
    return { value: values.value as string, selects: (name) => isCanary(state.canary, PREFIX, { name, labels: {} }) };
  }
}

/** Changes the configuration through production code and tracks which value each instance should run. */
import { Client } from '../../../../client/etcd/client.ts';
import { ClientStore } from '../../../../client/kv/model-store.ts';
import { ProgressReader } from '../../../../client/rollout/progress-reader.ts';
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
import { resumeRollouts } from '../../../../model/rollouts/operations.ts';
import type { ReportedHalt } from '../../../../model/rollouts/progress.ts';
import { nowMs } from '../platform/scheduler.ts';
import { ENDPOINTS, type Store } from '../system/store.ts';
import { PREFIX } from './instance.ts';

export const KEY = `${PREFIX}value`;
const AUTHOR = { message: 'simulated', by: 'operator' };

export class Operator {
  readonly client = new Client({ endpoints: ENDPOINTS, author: '' });
  /** When each value's canary was last aborted. */
  readonly abortedMs = new Map<string, number>();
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
      return prepareCanary(current, draft, {
        canary: { release: getNextRelease(current), upTo: canaryShare },
        names: [],
        size: '',
      });
    });
  }

  rollBack(): Promise<boolean> {
    return this.#change(async (current) => {
      const record =
        current.kind === 'stable' ? await this.#reader.readRelease(PREFIX, current.record.previous) : undefined;
      return (
        record &&
        prepareRelease(current, { ...AUTHOR, changes: planRollback(current, record, { force: true }).changes })
      );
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

  resume(): Promise<void> {
    return resumeRollouts(this.#store, PREFIX);
  }

  /** Runs `--wait`. Resolves to the error message, or undefined on success. */
  async wait(timeout: number, isForCanary = false): Promise<string | undefined> {
    const ignore = () => {};
    const call = { signal: new AbortController().signal };
    const context = {
      client: this.client,
      call,
      io: { stderr: {} },
      globals: {},
      print: ignore,
      warn: ignore,
      warnOnce: ignore,
    };
    try {
      await waitForRollout(context as unknown as Context, PREFIX, {
        wait: true,
        timeout,
        ...(isForCanary && { canary: '50%' }),
      });
      return undefined;
    } catch (error) {
      if (error instanceof CommandError || (error as Error).name === 'RosterError') return (error as Error).message;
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

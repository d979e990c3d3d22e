/** Works out an instance's own output for the versions in its group's record, which are only pointers. */
import { isCanaryTrack, isSameChange, matchesStamps, type RolloutVersion } from '../../model/rollouts/change.ts';
import type { InstanceRolloutState, Outlook } from '../../model/rollouts/instance.ts';
import type { RolloutRecord } from '../../model/rollouts/records.ts';
import type { CallOptions, EtcdClient } from '../kv/api.ts';
import { ignoreDenial } from '../kv/denial.ts';
import { type Offer, type RolloutValues, toValues } from './offer.ts';
import { areStampsCurrent } from './stamps.ts';
import { loadVersion, type VersionValues } from './version-values.ts';

export interface OutputSource<T> {
  /** Computes the output for stored values. Resolves with undefined if they are invalid. */
  interpret(stored: VersionValues): Promise<Offer<T> | undefined>;
  /** Stands in for `stable` if that cannot be read. */
  readonly substitute?: Offer<T> | undefined;
  /** What an earlier run knew. Unlike a pointer, it covers the inputs that are not in the store. A mere guess has no origin. */
  recallStable?(version: RolloutVersion, hasCandidate: boolean): Offer<T> | undefined;
  recallCandidateId?(version: RolloutVersion): string | undefined;
}

type State<T> = InstanceRolloutState<RolloutValues<T>>;
type Outputs<T> = Pick<Outlook<RolloutValues<T>>, 'stableValues' | 'newestId' | 'isAffected'>;

interface Candidate<T> {
  readonly versionId: string;
  readonly id: string;
  /** Undefined if only the ID is known. */
  readonly values: RolloutValues<T> | undefined;
  readonly isAffected: boolean;
}

const isAt = ({ change }: RolloutValues<unknown>, version: RolloutVersion): boolean =>
  change?.track === version.track && matchesStamps(change.stamps, version.stamps);

/** Whether the values come from the candidate's templates, which `stable` did not have. */
const isEdit = ({ change }: RolloutValues<unknown>, { stable, candidate }: RolloutRecord): boolean =>
  candidate !== undefined && change?.local === candidate.local && change?.local !== stable?.local;

export class VersionOutputs<T> {
  readonly #client: EtcdClient;
  readonly #source: OutputSource<T>;
  #stable: { readonly versionId: string; readonly values: RolloutValues<T> | undefined } | undefined;
  #candidate: Candidate<T> | undefined;
  #proposal: { readonly versionId: string; readonly values: RolloutValues<T> } | undefined;
  #hasRead = false;

  constructor(client: EtcdClient, source: OutputSource<T>) {
    this.#client = client;
    this.#source = source;
  }

  noteProposal(version: RolloutVersion, values: RolloutValues<T>): void {
    this.#proposal = { versionId: version.id, values };
  }

  async read(record: RolloutRecord, state: State<T>, options: CallOptions): Promise<Outputs<T>> {
    const { stable, candidate } = record;
    if (stable?.id !== this.#stable?.versionId)
      this.#stable = stable && { versionId: stable.id, values: await this.#findStable(stable, record, state, options) };
    // An offer with the same output can have a later release number.
    const { wanted } = state;
    if (candidate === undefined && wanted.id === this.#stable?.values?.id && wanted.change?.track === stable?.track)
      this.#stable = { ...this.#stable, values: wanted };
    if (wanted.id === this.#candidate?.id && wanted.change?.track === candidate?.track)
      this.#candidate = { ...this.#candidate, values: wanted };
    const stableValues = this.#stable?.values;
    if (candidate !== undefined && (candidate.id !== this.#candidate?.versionId || this.#hasArrived(record, state))) {
      const output = await this.#findCandidate(candidate, record, state, options);
      const values = typeof output === 'string' ? undefined : output;
      const id = typeof output === 'string' ? output : output?.id;
      // An instance that has stayed on `stable` proves the rollback of a candidate that it had not tried yet.
      const isAffected = id !== stableValues?.id || id !== (this.#candidate?.id ?? id);
      if (id !== undefined) this.#candidate = { versionId: candidate.id, id, values, isAffected };
    }
    if (candidate === undefined) this.#candidate = undefined;
    this.#hasRead = true;
    const known = candidate?.id === this.#candidate?.versionId ? this.#candidate : undefined;
    return { stableValues, newestId: candidate ? known?.id : stableValues?.id, isAffected: known?.isAffected === true };
  }

  /** Hosts receive a template edit one after another, which makes no new candidate. */
  #hasArrived({ candidate, halt }: RolloutRecord, { wanted, target, failure }: State<T>): boolean {
    const isTried = target.id === this.#candidate?.id && target.id !== this.#stable?.values?.id;
    if (isTried || failure !== undefined) return false;
    const [earlier, { local }] = [this.#candidate?.values?.change, (halt?.change ?? candidate)!];
    const isNew = earlier !== undefined && earlier.local !== local && wanted.change?.local === local;
    return isNew && local === candidate!.local && isAt(wanted, candidate!);
  }

  async #findStable(
    version: RolloutVersion,
    record: RolloutRecord,
    { target, wanted }: State<T>,
    options: CallOptions,
  ): Promise<RolloutValues<T> | undefined> {
    const [earlier, promoted] = [this.#stable?.values, this.#candidate];
    const known = [promoted?.values, target, wanted].filter((values) => values !== undefined);
    const recalled = this.#hasRead ? undefined : this.#source.recallStable?.(version, record.candidate !== undefined);
    const { substitute } = this.#source;
    const output = promoted?.versionId === version.id ? known.find(({ id }) => id === promoted.id) : undefined;
    // The proof does not cover an edit that only this host has, and has not tried.
    const isOwnEdit = output?.change?.local !== version.local || isSameChange(output?.change, earlier?.change);
    if (output !== undefined) return (output.id !== target.id && isOwnEdit && earlier) || output;
    if (recalled !== undefined)
      return recalled.id === wanted.id ? wanted : toValues(recalled, recalled.origin && version);
    return (
      [...(earlier ? [earlier] : []), ...known].find((values) => isAt(values, version) && !isEdit(values, record)) ??
      (await this.#loadStable(version, record, wanted, options)) ??
      earlier ??
      (substitute && toValues(substitute))
    );
  }

  async #findCandidate(
    version: RolloutVersion,
    { halt }: RolloutRecord,
    { target, wanted }: State<T>,
    options: CallOptions,
  ): Promise<RolloutValues<T> | string | undefined> {
    if (this.#proposal?.versionId === version.id) return this.#proposal.values;
    const recalled = this.#hasRead ? undefined : this.#source.recallCandidateId?.(version);
    if (recalled !== undefined) return recalled === wanted.id ? wanted : recalled;
    const known = [wanted, target].find((values) => isAt(values, version));
    if (known !== undefined || wanted.change === undefined) return known;
    // The instance has not seen the change yet, and would read it twice.
    if (!(await areStampsCurrent(this.#client, wanted.change.stamps, options))) return undefined;
    const loaded = isCanaryTrack(version.track) ? undefined : await this.#load(version, wanted, options);
    // Only an output that is known to differ ends a halt.
    const isSameRelease = JSON.stringify(version.releases) === JSON.stringify(wanted.change.releases);
    return loaded ?? (halt !== undefined && isSameRelease ? wanted : undefined);
  }

  async #loadStable(
    version: RolloutVersion,
    record: RolloutRecord,
    wanted: RolloutValues<T>,
    options: CallOptions,
  ): Promise<RolloutValues<T> | undefined> {
    const loaded = await this.#load(version, wanted, options);
    return loaded?.id === wanted.id && isEdit(wanted, record) ? undefined : loaded;
  }

  async #load(
    version: RolloutVersion,
    wanted: RolloutValues<T>,
    options: CallOptions,
  ): Promise<RolloutValues<T> | undefined> {
    const stored = await loadVersion(this.#client, version, wanted.change ?? version, options).catch(ignoreDenial);
    const offer = stored && (await this.#source.interpret(stored));
    return offer && toValues(offer, { ...version, local: wanted.change?.local });
  }
}

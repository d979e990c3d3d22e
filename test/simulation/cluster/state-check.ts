/**
 * Compares each entry's result and the resulting state across all members, whether they reached it through the log or a
 * snapshot. Also records every applied entry for the final checks.
 */
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import type { StatePoint } from '../../../core/machine/machine.ts';
import type { ConfState } from '../../../core/raft/messages.ts';
import type { InternalRequest, MemberChange } from '../../../core/wire/stored.ts';
import { CredentialCheck } from './credential-check.ts';
import { computeRowsDigest, computeStateDigest, formatAuthor, formatResult } from './digest.ts';
import { check } from './violation.ts';

const CHECKER_NAME = 'state';
/** The full state is compared after each entry whose index is a multiple of this value. */
const DIGEST_INTERVAL = 16;

export interface AppliedEntry {
  readonly index: number;
  readonly term: number;
  readonly request: InternalRequest | undefined;
  /** Defined for a membership change. */
  readonly change: MemberChange | undefined;
  /** The serialized result from the first member to apply the entry. */
  readonly result: string;
  /** The true time at which the entry was first applied. */
  readonly atMs: number;
}

/** The state installed from a snapshot, for comparison with the state produced by replaying the log. */
export interface InstalledState {
  readonly id: bigint;
  readonly index: number;
  readonly revision: number;
  /** Formatted as `key mod_revision version lease value`, in key order. */
  readonly keyValues: readonly string[];
  readonly leases: readonly bigint[];
}

export class StateCheck {
  /** Indexed by log index. There is no entry 0. */
  readonly entries: AppliedEntry[] = [];
  readonly entriesByRequestId = new Map<bigint, AppliedEntry>();
  readonly installedStates: InstalledState[] = [];
  /** The configuration as of the highest entry applied by any member. */
  conf: ConfState | undefined;
  confIndex = 0;
  /** A summary of the state after each entry, by index. Some also include a hash of the full state. */
  readonly #summaries: string[] = [];
  readonly #credentials = new CredentialCheck();

  /** Records that a member applied an entry. `machine` holds the resulting state. */
  onApply(
    id: bigint,
    index: number,
    term: number,
    { request, change }: { request?: InternalRequest | undefined; change?: MemberChange | undefined },
    result: object | undefined,
    machine: StateMachine,
    atMs: number,
  ): void {
    if (request?.credential_change ?? request?.auth_user_delete) this.#credentials.check(id, machine);
    const text = formatResult(result);
    const summary = summarizeState(machine);
    const known = this.entries[index];
    if (known === undefined) {
      check(
        index === 1 || this.entries[index - 1] !== undefined,
        CHECKER_NAME,
        () => `entry ${index} is applied too early`,
      );
      this.#summaries[index] = index % DIGEST_INTERVAL === 0 ? `${summary} ${computeStateDigest(machine)}` : summary;
      if (machine.confState !== this.conf) {
        this.conf = machine.confState;
        this.confIndex = index;
      }
      checkMembersMatchConf(index, machine);
      this.#recordEntry({ index, term, request, change, result: text, atMs });
      return;
    }
    const [own, other] = [request ?? change, known.request ?? known.change];
    check(own?.id === other?.id, CHECKER_NAME, () => `${id} applied another request as entry ${index}`);
    check(known.result === text, CHECKER_NAME, () => {
      return `${id} answered entry ${index} with ${text}, another with ${known.result}`;
    });
    this.#checkSameState(id, index, summary, machine);
  }

  #checkSameState(id: bigint, index: number, summary: string, machine: StateMachine): void {
    const own = index % DIGEST_INTERVAL === 0 ? `${summary} ${computeStateDigest(machine)}` : summary;
    const other = this.#summaries[index];
    check(other === own, CHECKER_NAME, () => `after entry ${index} ${id} is at ${own}, another at ${other}`);
  }

  /** Records that a member installed a snapshot. */
  onInstall(id: bigint, { index, term, conf }: StatePoint, machine: StateMachine): void {
    const entry = this.entries[index];
    check(
      entry?.term === term,
      CHECKER_NAME,
      () => `${id} installed entry ${index} of ${term}, applied: ${entry?.term}`,
    );
    check(
      machine.appliedIndex === index,
      CHECKER_NAME,
      () => `${id} installed ${index}, it is at ${machine.appliedIndex}`,
    );
    const [own, expected] = [formatConf(machine.confState), formatConf(conf)];
    check(
      own === expected,
      CHECKER_NAME,
      () => `${id} installed entry ${index} with configuration ${own}, was told ${expected}`,
    );
    this.#credentials.check(id, machine);
    this.#checkSameState(id, index, summarizeState(machine), machine);
    const all = machine.store.range('\0', '\0');
    if (typeof all === 'string') throw new Error('the latest revision can always be read');
    const { revision } = machine.store;
    this.installedStates.push({
      id,
      index,
      revision,
      keyValues: all.kvs.map(formatKeyValue),
      leases: machine.lessor.list().sort(compareIds),
    });
  }

  #recordEntry(entry: AppliedEntry): void {
    this.entries[entry.index] = entry;
    const id = entry.request?.id ?? entry.change?.id;
    if (id === undefined) return;
    check(!this.entriesByRequestId.has(id), CHECKER_NAME, () => `request ${id} is in the log twice`);
    this.entriesByRequestId.set(id, entry);
  }

  /** Checks that all members store the same rows. Members must be quiescent, with no compaction in progress. */
  checkConverged(machines: ReadonlyMap<bigint, StateMachine>): void {
    let first: string | undefined;
    for (const [id, machine] of machines) {
      const rows = `${machine.appliedIndex} ${summarizeState(machine)} ${computeStateDigest(machine)} ${computeRowsDigest(machine)}`;
      first ??= rows;
      check(rows === first, CHECKER_NAME, () => `the rows of ${id} differ: ${rows} and ${first}`);
    }
  }
}

const formattedConfs = new WeakMap<ConfState, string>();

export function formatConf(conf: ConfState): string {
  let text = formattedConfs.get(conf);
  if (text === undefined) {
    const { voters, learners, voters_outgoing: outgoing, learners_next: next } = conf;
    text = `${voters}/${learners}/${outgoing}/${next}`;
    formattedConfs.set(conf, text);
  }
  return text;
}

function summarizeState({ store, lessor, membership, confState }: StateMachine): string {
  const members = membership.members.map(({ ID, name, isLearner }) => `${ID}${name}${isLearner ? 'l' : ''}`);
  const { revision } = store;
  return `${revision} ${formatAuthor(store, revision)} ${store.compactRevision} ${store.keyCount} ${lessor.size} ${formatConf(confState)} ${members}`;
}

const comparedObjects = new WeakSet<object>();

/** Checks that the Raft configuration and the member list agree on voters and learners. */
function checkMembersMatchConf(index: number, { membership, confState }: StateMachine): void {
  const { members } = membership;
  if (comparedObjects.has(members) && comparedObjects.has(confState)) return;
  comparedObjects.add(members).add(confState);
  const listIds = (learners: boolean) => members.filter(({ isLearner }) => isLearner === learners).map(({ ID }) => ID);
  const [own, other] = [`${listIds(false)}/${listIds(true)}//`, formatConf(confState)];
  check(
    own === other,
    CHECKER_NAME,
    () => `after entry ${index} the members are ${own}, the configuration is ${other}`,
  );
}

interface KeyValuePair {
  key: string;
  mod_revision: number;
  version: number;
  lease: bigint;
  value: Uint8Array;
}

export function formatKeyValue({ key, mod_revision, version, lease, value }: KeyValuePair): string {
  return `${key} ${mod_revision} ${version} ${lease} ${Buffer.from(value).toString('latin1')}`;
}

function compareIds(a: bigint, b: bigint): number {
  return a < b ? -1 : 1;
}

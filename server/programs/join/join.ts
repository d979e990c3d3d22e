/**
 * Implements `roster join`. The member is added as a learner, which does not count toward quorum, and requests its own
 * promotion (--auto-promote), so this process can be interrupted at any point without endangering the cluster.
 */

import type { Client } from '../../../client/etcd/client.ts';
import type { TlsOptions } from '../../../client/transport/tls.ts';
import { GrpcStatus, hasCode, isTransient, otherError, RosterError } from '../../../core/errors.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { quoteShellWord } from '../../../core/util/shell-words.ts';
import type { Member } from '../../../core/wire/messages.ts';
import { sleep } from '../../../lib/async/wait.ts';
import { setupError } from '../setup/files.ts';
import type { MemberSetup } from '../setup/member-setup.ts';
import { checkDataDir, SERVICES, systemctl } from '../setup/services.ts';
import { type ExistingCluster, formatMemberLabel, planJoin } from './plan.ts';
import { checkPeerAccess, checkRemoval, isResponding, lacksQuorum } from './preflight.ts';
import { inheritRetention } from './retention.ts';

const RETRY_MS = 500;
const NO_QUORUM_MESSAGE = `no quorum
None of the responding members has a leader. Restart or reconnect the others.
If a majority is lost, see "Recover from quorum loss" in docs/recovery.md.`;
/** The variable that records the --replace target before that member is removed. */
const REPLACED_VARIABLE = 'ROSTER_REPLACED_MEMBER';
/** Errors caused by a concurrent membership change, or by an earlier attempt whose response was lost. */
const CONFLICT_ERRORS = [
  'TooManyLearners',
  'MemberNotFound',
  'MemberExist',
  'PeerURLExist',
  'NotSupportedForLearner',
] as const;

interface JoinOptions {
  readonly client: Client;
  readonly endpoints: readonly string[];
  readonly tls: TlsOptions | undefined;
  readonly setup: MemberSetup;
  readonly replace: string;
  readonly timeoutMs: number;
  readonly report: (line: string) => void;
}

export class JoinOperation {
  readonly #options: JoinOptions;
  readonly #deadlineMs: number;
  readonly #name: string;
  readonly #peerUrl: string;
  #retentionNote: string | undefined;

  constructor(options: JoinOptions) {
    const { flags, file } = options.setup;
    this.#options = options;
    this.#deadlineMs = performance.now() + options.timeoutMs;
    this.#name = flags.name;
    this.#peerUrl = flags['initial-advertise-peer-urls'][0]!;
    file.set({ ETCD_AUTO_PROMOTE: 'true' }, { force: true });
  }

  async run(): Promise<void> {
    const { setup, report } = this.#options;
    if (setup.isPackaged) checkDataDir(setup.flags['data-dir']);
    const id = await this.#retry('the cluster', () => this.#enroll());
    if (!setup.isPackaged) {
      report(
        `The member is promoted after it catches up. To start it:\n  roster serve --env-file ${quoteShellWord(setup.file.path)}`,
      );
      return;
    }
    const { unit } = SERVICES.member;
    // A member with data may already be a voter, so never restart it.
    systemctl('--no-block', setup.readIdentity() === undefined ? 'restart' : 'start', unit);
    report(`waiting for ${this.#name} to catch up; for progress, run journalctl -u ${unit}`);
    const advice = `Run journalctl -u ${unit} to find the cause, then repeat the command.`;
    await this.#retry(this.#name, () => this.#confirmVoter(id), { quiet: true, advice });
    report(`${this.#name} is a voting member`);
  }

  /** For an init container, which runs on every start. Members needed to form a quorum must not wait for one. */
  async runAtStartup(isFounder: boolean): Promise<void> {
    const { setup, report } = this.#options;
    const mustJoin = setup.readIdentity() === undefined && (!isFounder || (await this.#wasRemoved()));
    if (mustJoin) return this.run();
    if (isFounder) setup.setFounders({ force: true });
    await setup.save();
    report(`wrote ${setup.file.path}`);
  }

  /** Returns false if unknown. `roster serve` checks with its peers again before it bootstraps. */
  #wasRemoved(): Promise<boolean> {
    return this.#readCluster().then(
      ({ members }) => !members.some(({ peerURLs, isLearner }) => !isLearner && peerURLs.includes(this.#peerUrl)),
      () => false,
    );
  }

  /** Returns this member's ID. */
  async #enroll(): Promise<bigint> {
    const { client, tls, setup, replace, report } = this.#options;
    const isResumed = setup.file.variables[REPLACED_VARIABLE] === replace;
    const { self, remove, peers, replacesSelf } = planJoin(await this.#readCluster(), {
      name: this.#name,
      peerUrl: this.#peerUrl,
      dataDir: setup.flags['data-dir'],
      identity: setup.readIdentity(),
      replace,
      isResumed,
    });
    if (self !== undefined && replacesSelf) await this.#checkRepeatedReplace(self, isResumed);
    if (remove !== undefined) await checkRemoval(client, remove, peers);
    if (self === undefined) await checkPeerAccess(setup.flags, peers);
    if (setup.readIdentity() === undefined) this.#retentionNote ??= await inheritRetention(setup.file, peers, tls);
    // Local failures must surface before the cluster changes.
    await this.#saveSettings(peers);
    if (setup.isPackaged) systemctl('enable', SERVICES.member.unit);
    if (remove !== undefined) {
      await client.call(rpcs.memberRemove, { ID: remove.ID });
      report(`removed member ${formatMemberLabel(remove)}`);
    }
    const id = self?.ID ?? (await this.#addLearner());
    if (this.#retentionNote !== undefined) report(this.#retentionNote);
    report(`wrote ${setup.file.path}`);
    return id;
  }

  /** A member that is replaced because of its data must not restart with that data. */
  async #checkRepeatedReplace(self: Member, isResumed: boolean): Promise<void> {
    const { client, setup, report } = this.#options;
    const advice = `stop the service and move ${setup.flags['data-dir']} aside`;
    if (!isResumed || !(self.isLearner || (await isResponding(client, self)))) {
      throw setupError(`cannot replace ${formatMemberLabel(self)}: this host still has its data\nFirst ${advice}.`);
    }
    report(`${formatMemberLabel(self)} keeps its data from an earlier replacement\nTo replace it again, ${advice}.`);
  }

  async #addLearner(): Promise<bigint> {
    const { client, report } = this.#options;
    const { member, members } = await client.call(rpcs.memberAdd, { peerURLs: [this.#peerUrl], isLearner: true });
    report(`added ${this.#name} as a learner`);
    // Another host may have joined in the meantime.
    await this.#saveSettings(members.filter(({ ID }) => ID !== member!.ID));
    return member!.ID;
  }

  #saveSettings(peers: readonly Member[]): Promise<void> {
    const { setup, replace } = this.#options;
    const entries = peers.flatMap((peer) => peer.peerURLs.map((url) => `${formatMemberLabel(peer)}=${url}`));
    const variables = {
      ETCD_INITIAL_CLUSTER: [...entries, `${this.#name}=${this.#peerUrl}`].sort().join(','),
      ETCD_INITIAL_CLUSTER_STATE: 'existing',
      [REPLACED_VARIABLE]: replace || undefined,
    };
    setup.file.set(variables, { force: true });
    return setup.save();
  }

  /** Only a voter that is in contact with a quorum serves a linearizable member list. */
  async #confirmVoter(id: bigint): Promise<void> {
    const { client, setup } = this.#options;
    const endpoint = setup.flags['advertise-client-urls'][0]!;
    const { header } = await client.memberList({ endpoint });
    if (header?.member_id !== id) throw otherError(GrpcStatus.UNAVAILABLE, `another member is serving ${endpoint}`);
  }

  async #readCluster(): Promise<ExistingCluster> {
    const { header, members } = await this.#options.client.memberList();
    return { id: header?.cluster_id ?? 0n, members };
  }

  async #retry<T>(
    subject: string,
    attempt: () => Promise<T>,
    { quiet = false, advice = 'Repeat the command to resume.' } = {},
  ): Promise<T> {
    for (let reported = ''; ; await sleep(RETRY_MS)) {
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof RosterError) || !(isTransient(error) || hasCode(error, ...CONFLICT_ERRORS))) throw error;
        const isPastDeadline = performance.now() >= this.#deadlineMs;
        if (quiet && !isPastDeadline) continue;
        const isLeaderless = await lacksQuorum(this.#options.client, this.#options.endpoints);
        const reason = `waiting for ${subject}: ${isLeaderless ? NO_QUORUM_MESSAGE : explainError(error)}`;
        if (isPastDeadline) {
          const text = `timed out ${reason}${isLeaderless ? '' : `\n${advice}`}`;
          throw otherError(GrpcStatus.DEADLINE_EXCEEDED, text, { cause: error });
        }
        if (reason !== reported) this.#options.report(reason);
        reported = reason;
      }
    }
  }
}

function explainError({ code, message }: RosterError): string {
  if (code === 'Unhealthy') return 'a member is down; restart it, or use --replace';
  return code === 'TooManyLearners' ? 'another learner must be promoted or removed first' : message;
}

/**
 * Handles a corrupt or missing log at startup. Replaces the log if the other members can refill it, or if the database
 * is known to be complete. Otherwise, fails startup with recovery instructions and changes nothing.
 */
import { randomBytes } from 'node:crypto';
import type { StateMachine } from '../../../core/apply/state-machine.ts';
import { RosterError } from '../../../core/errors.ts';
import { isRefillable, type LogDamage, toDamageError } from '../../../core/log/damage.ts';
import type { LogDisk } from '../../../core/log/disk.ts';
import { quarantineLog, readIdentity } from '../../../core/log/set-aside.ts';
import { canRefill } from '../../../core/raft/refill.ts';
import type { Identity } from '../../config/identity.ts';
import { computeClusterId } from '../../config/identity.ts';
import type { Logger } from '../../config/log.ts';
import { fromCallback } from './from-callback.ts';

export interface DamagedLogOptions {
  readonly disk: LogDisk;
  readonly damage: LogDamage;
  readonly machine: StateMachine;
  /** The log's owner, used when none of the log files identifies it. */
  readonly identity: Identity | undefined;
  /** The index up to which the database is known to be complete. */
  readonly completeAt: number | undefined;
  /** Whether the operator accepts that a sole voter loses entries that existed only in the log. */
  readonly acceptLoss: boolean;
  readonly log: Logger;
}

/**
 * Resolves once the log has been replaced with an empty one. Rejects with an error that describes the damage and how to
 * recover.
 */
export async function replaceDamagedLog(options: DamagedLogOptions): Promise<void> {
  const { disk, damage, machine, log } = options;
  const identity = readIdentity(disk) ?? options.identity ?? inferSoleIdentity(machine);
  const isSole = isSoleVoter(machine, identity?.memberId);
  const isComplete = isSole && damage.reason === 'missing-segment' && options.completeAt === machine.appliedIndex;
  const isRefillPossible = identity !== undefined && canRefill(machine.confState, identity.memberId);
  const mayReplace = isRefillPossible || isComplete || (isSole && options.acceptLoss);
  if (identity === undefined || !isRefillable(damage) || !mayReplace)
    throw unrecoverableLogError(options, identity?.memberId);
  const position = { index: machine.appliedIndex, term: machine.appliedTerm };
  const suffix = await replaceLog(disk, identity, position, !isRefillPossible);
  const fields = { error: toDamageError(damage), file: damage.file, offset: damage.offset, 'set-aside': `*${suffix}` };
  if (isRefillPossible) {
    log.error(
      fields,
      'the write-ahead log is damaged and has been moved aside. This member cannot vote until it has fetched the lost entries from its peers. Check the disk',
    );
  } else if (isComplete) {
    log.warn(
      position,
      'the write-ahead log was deleted while the member was running. No data was lost: the database is complete, and a new log has been started',
    );
  } else {
    const { message } = fields.error;
    log.warn(
      { damage: message, 'set-aside': fields['set-aside'], ...position },
      'started a new write-ahead log after the last entry in the database. Entries that existed only in the old log are lost',
    );
  }
}

function replaceLog(
  disk: LogDisk,
  identity: Identity,
  position: { index: number; term: number },
  alone: boolean,
): Promise<string> {
  const nonce = randomBytes(8).readBigUInt64BE() | 1n;
  return fromCallback((done) =>
    quarantineLog(disk, { identity: { ...identity, nonce }, ...position, isSoleVoter: alone }, {}, done),
  );
}

/** Infers the identity of a sole member, assuming that it bootstrapped its cluster alone, as is usually the case. */
function inferSoleIdentity({ confState: { voters } }: StateMachine): Identity | undefined {
  const memberId = voters.length === 1 ? voters[0] : undefined;
  return memberId === undefined ? undefined : { memberId, clusterId: computeClusterId([memberId]) };
}

function isSoleVoter({ confState }: StateMachine, memberId: bigint | undefined): boolean {
  const { voters, voters_outgoing: outgoing } = confState;
  return voters.length === 1 && voters[0] === memberId && outgoing.length === 0;
}

function unrecoverableLogError({ damage, machine }: DamagedLogOptions, memberId: bigint | undefined): RosterError {
  const error = toDamageError(damage);
  if (!isRefillable(damage)) return error;
  return new RosterError(error.code, error.status, `${error.message}. ${describeRemedy(machine, memberId)}`);
}

/** Returns instructions for recovering the member. */
function describeRemedy({ appliedIndex, confState, membership }: StateMachine, memberId: bigint | undefined): string {
  const { voters } = confState;
  if (voters.length === 0) {
    return `The database is missing or empty. ${formatReAddInstructions(memberId)} For a single-member cluster, restore a backup or snapshot (roster snapshot restore)`;
  }
  if (voters.length === 1) {
    return `The database is complete up to entry ${appliedIndex}, but writes acknowledged in the last few seconds before shutdown may exist only in the log. To continue from the database and accept that loss, run: roster recover --data-dir DIR --accept-loss`;
  }
  if (voters.length === 2) {
    const other = membership.members.find(({ ID }) => ID !== memberId)?.name ?? 'the other member';
    return `All acknowledged writes are on ${other}: restart that member once with --force-new-cluster, then add this member again with an empty data directory`;
  }
  return formatReAddInstructions(memberId);
}

export function formatReAddInstructions(memberId: bigint | undefined): string {
  const id = memberId === undefined ? 'ID' : memberId.toString(16);
  return `In a multi-member cluster, remove this member and add it again: run \`rosterctl member remove ${id}\` and \`rosterctl member add NAME --peer-urls=URL\`, then start it with an empty data directory and --initial-cluster-state existing.`;
}

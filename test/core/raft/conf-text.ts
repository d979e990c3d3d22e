/**
 * Converts configurations and configuration changes to and from the text format used in transcripts, such as `voter 4
 * remove 1`.
 */
import {
  type ConfChange,
  ConfChangeType,
  ConfTransition,
  isJoint,
  LEAVE_JOINT,
  type SingleConfChange,
} from '../../../core/raft/conf-change.ts';
import type { ConfState } from '../../../core/raft/messages.ts';

const CHANGE_TYPES: Record<string, number> = {
  voter: ConfChangeType.values.ADD_VOTER,
  learner: ConfChangeType.values.ADD_LEARNER,
  remove: ConfChangeType.values.REMOVE,
};
const TRANSITIONS: Record<string, number> = {
  joint: ConfTransition.values.JOINT,
  explicit: ConfTransition.values.JOINT_EXPLICIT,
};

function findName(table: Record<string, number>, value: number): string | undefined {
  return Object.keys(table).find((name) => table[name] === value);
}

/**
 * Parses `[joint | explicit] (voter | learner | remove) N ...`. An empty string means leaving the joint configuration.
 */
export function parseConfChange(text: string): ConfChange {
  const rest = text.split(/\s+/).filter((word) => word !== '');
  const transition = TRANSITIONS[rest[0] ?? ''];
  if (transition !== undefined) rest.shift();
  const changes: SingleConfChange[] = [];
  for (let i = 0; i < rest.length; i += 2) changes.push({ type: CHANGE_TYPES[rest[i]!]!, node: BigInt(rest[i + 1]!) });
  return { ...LEAVE_JOINT, transition: transition ?? ConfTransition.values.AUTO, changes };
}

export function formatConfChange({ transition, changes }: ConfChange): string {
  if (changes.length === 0) return 'leave the joint configuration';
  const parts = changes.map(({ type, node }) => `${findName(CHANGE_TYPES, type)} ${node}`);
  return [findName(TRANSITIONS, transition), ...parts].filter((part) => part !== undefined).join(' ');
}

export function formatConf(conf: ConfState): string {
  let text = `voters ${conf.voters.join(' ')}`;
  if (isJoint(conf)) text += ` and ${conf.voters_outgoing.join(' ')}`;
  if (conf.learners.length > 0) text += `, learners ${conf.learners.join(' ')}`;
  if (conf.learners_next.length > 0) text += `, next learners ${conf.learners_next.join(' ')}`;
  return text;
}

/** Resolves a member name or ID argument to a member ID. */
import { RosterError } from '../../../core/errors.ts';
import { findMembers } from '../../../server/config/member-names.ts';
import { CommandError, type Context, Exit } from '../../context/context.ts';
import { parseUnsigned } from '../../input/go-text.ts';

const describeBadMemberId = (reason: string) => `bad member ID arg (${reason}), expecting ID in Hex`;

/** Accepts a name or a hexadecimal ID. Anything else fails as in etcdctl, with the message from `describe`. */
export async function resolveMemberId(
  context: Context,
  reference: string,
  describe = describeBadMemberId,
): Promise<bigint> {
  // Names such as "a" are also valid IDs, so always fetch the member list. Use a serializable read, which works without
  // quorum.
  const list = await context.client.memberList({ serializable: true, ...context.call }).catch((error: unknown) => {
    if (error instanceof RosterError) return error;
    throw error;
  });
  const members = list instanceof RosterError ? [] : list.members;
  const [member, duplicate] = findMembers(members, reference);
  if (duplicate !== undefined)
    throw new CommandError(`several members are named ${reference}; use an ID`, Exit.BAD_ARGUMENTS);
  const id = member?.ID ?? parseUnsigned(reference, 16);
  if (typeof id === 'bigint') return id;
  const error = new CommandError(describe(id.complaint), Exit.BAD_ARGUMENTS);
  error.hint =
    list instanceof RosterError
      ? `cannot look up member names: ${list.message}`
      : `the members are ${members.map(({ ID, name }) => name || ID.toString(16)).join(', ')}`;
  throw error;
}

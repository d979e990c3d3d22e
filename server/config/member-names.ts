/** Finds members by hexadecimal ID or by name. An ID takes precedence, and names need not be unique. */
export function findMembers<Member extends { ID: bigint; name: string }>(
  members: readonly Member[],
  reference: string,
): Member[] {
  const id = /^[\da-f]+$/i.test(reference) ? BigInt(`0x${reference}`) : undefined;
  const byId = members.filter(({ ID }) => ID === id);
  return byId.length > 0 ? byId : members.filter(({ name }) => name !== '' && name === reference);
}

/** Lists the users other than the author who have written to a release record. */

export interface RecordEditor {
  readonly name: string;
  /** The name is self-reported by the client, rather than taken from a login or certificate. */
  readonly claimed: boolean;
}

export interface Editors<W> {
  readonly named: readonly W[];
  /** Some writes are anonymous, or no longer recorded. */
  readonly hasUnknown: boolean;
}

/**
 * `writers` has the author of each rewrite that `ReleaseReader.listRewrites` found, or undefined where the author is
 * unknown.
 */
export function listEditors<W extends RecordEditor>(
  creator: RecordEditor | undefined,
  writers: readonly (W | undefined)[],
  isComplete: boolean,
): Editors<W> {
  const identify = ({ name, claimed }: RecordEditor) => `${claimed} ${name}`;
  const known = writers.filter((writer): writer is W => writer !== undefined && writer.name !== '');
  const named = new Map(known.map((writer) => [identify(writer), writer]));
  if (creator !== undefined) named.delete(identify(creator));
  // If no author is known at all, the store is etcd.
  return {
    named: [...named.values()],
    hasUnknown: (creator !== undefined || known.length > 0) && (!isComplete || known.length < writers.length),
  };
}

/** Recognizes a template edit that probably misspells a service's name, and would therefore empty an upstream list. */

/** For each service that a render asked for, with its tags and attributes, whether it has instances in any state. */
export type ServiceQueries = ReadonlyMap<string, boolean>;

export interface ServiceTypo {
  /** A service with instances that only the accepted version reads. */
  readonly dropped: string;
  /** A service without instances that only the edit reads. */
  readonly added: string;
}

/** Remembered, so that an outage of the replaced service does not admit the typo. */
export interface RejectedEdit extends ServiceTypo {
  /** The digest of the edited template's sources. */
  readonly edit: string | undefined;
  readonly hidesNames: boolean;
}

export function findServiceTypo(accepted: ServiceQueries, edited: ServiceQueries): ServiceTypo | undefined {
  const dropped = [...accepted.keys()].find((name) => accepted.get(name) && !edited.has(name));
  const added = [...edited.keys()].find((name) => !edited.get(name) && !accepted.has(name));
  return dropped === undefined || added === undefined ? undefined : { dropped, added };
}

export function describeServiceTypo({ dropped, added, hidesNames }: RejectedEdit): string {
  const [before, after] = hidesNames ? ['a service', 'another'] : [JSON.stringify(dropped), JSON.stringify(added)];
  return (
    `the edited template replaces ${before} with ${after}, which has no instances; ` +
    'correct the name, register an instance, or use --allow-empty-services'
  );
}

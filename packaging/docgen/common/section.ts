/** The contract between the generator and each section of the reference. */

export interface GeneratedFile {
  /** Relative to the repository, under `docs/reference/` or `schemas/`. */
  readonly path: string;
  readonly text: string;
}

/** One documented item. A test requires each description to say more than the name. */
export interface ReferenceEntry {
  /** For example, `flag` or `metric`. */
  readonly kind: string;
  /** Where the item is defined, such as the command that has the flag. */
  readonly scope: string;
  readonly name: string;
  readonly description: string;
}

export interface ReferenceSection {
  readonly files: readonly GeneratedFile[];
  readonly entries: readonly ReferenceEntry[];
}

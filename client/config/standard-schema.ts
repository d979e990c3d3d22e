/** The Standard Schema interface, implemented by Zod, Valibot, ArkType and others (standardschema.dev, version 1). */
export interface StandardSchema<Output = unknown> {
  /** The validator that the schema library provides. */
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: unknown; readonly output: Output } | undefined;
  };
}

/** Either the validated value or the reasons why validation failed. */
export type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

/** One reason why a value failed validation. */
export interface SchemaIssue {
  /** The schema library's explanation. */
  readonly message: string;
  /** The location of the invalid field within the value. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export function readIssuePath({ path = [] }: SchemaIssue): string[] {
  return Array.from(path, (part) => String(typeof part === 'object' ? part.key : part));
}

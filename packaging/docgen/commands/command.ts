/** Commands and flags, independent of the parser that defines them. Text is plain help text, not Markdown. */

export interface FlagDoc {
  /** With its dashes. The long name, if the flag has one. */
  readonly name: string;
  readonly short?: string | undefined;
  /** Empty if the flag takes no value. */
  readonly argument: string;
  /** The default as it would be typed. Empty if there is none, or if the description gives it. */
  readonly initial: string;
  readonly variable?: string | undefined;
  /** The key in the program's settings file. */
  readonly key?: string | undefined;
  readonly description: string;
  readonly status?: 'Hidden' | 'Legacy' | 'Ignored' | 'Rejected' | undefined;
}

export interface FlagGroup {
  readonly title?: string | undefined;
  readonly flags: readonly FlagDoc[];
}

export interface CommandDoc {
  /** The full name, such as `rosterctl lease grant`. */
  readonly name: string;
  readonly usage: readonly string[];
  readonly summary: string;
  readonly operands?: readonly { readonly name: string; readonly description: string }[];
  /** Additional help text. Indented lines are preformatted. */
  readonly details?: string;
  readonly groups: readonly FlagGroup[];
  /** A command whose flags this one shares. The page describes shared flags only there. */
  readonly sharesFlagsWith?: CommandDoc | undefined;
  /** Environment variables that correspond to no flag, with their descriptions. */
  readonly variables?: Readonly<Record<string, string>>;
}

export interface CommandPage {
  readonly name: string;
  readonly title: string;
  /** Markdown. */
  readonly introduction: string;
  readonly commands: readonly CommandDoc[];
}

export function listFlags({ groups }: CommandDoc): FlagDoc[] {
  return groups.flatMap(({ flags }) => flags);
}

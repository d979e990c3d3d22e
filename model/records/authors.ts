/** Tells the changes of users from automated ones. */
import { isReport } from './system-keys.ts';

/**
 * Whether a client introduces itself as an agent or renderer, as they have since 0.2.0. The store records the answer with
 * each write, because a login or certificate replaces this name.
 */
export const isAgentClient = (clientName: string): boolean => /^(?:registrator|confd)@/.test(clientName);

export interface RecordedAuthor {
  /** Empty if the client gave no name, or a lease expired. */
  readonly name: string;
  /** The name is the client's own, not that of a login or certificate. */
  readonly claimed: boolean;
  /** The store recorded that an agent or renderer made the change. */
  readonly automated: boolean;
}

export function isUserChange(key: string, { name, claimed, automated }: RecordedAuthor): boolean {
  // Members of 0.2.0 did not record `automated`, but kept the client's name while authentication was disabled.
  return name !== '' && !automated && !(claimed && isAgentClient(name)) && !isReport(key);
}

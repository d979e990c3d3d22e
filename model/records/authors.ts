/** Distinguishes user changes from automated changes. */
import { isReportKey } from './system-keys.ts';

/**
 * Whether a client identifies itself as an agent or renderer. The store records the result with each write, because
 * a login or certificate overrides this name.
 */
export const isAgentClient = (clientName: string): boolean => /^(?:registrator|confd)@/.test(clientName);

export interface RecordedAuthor {
  /** Empty if the client gave no name, or a lease expired. */
  readonly name: string;
  /** The name is self-reported by the client, rather than taken from a login or certificate. */
  readonly claimed: boolean;
  /** The store recorded that an agent or renderer made the change. */
  readonly automated: boolean;
}

export function isUserChange(key: string, { name, claimed, automated }: RecordedAuthor): boolean {
  // Stored history can lack `automated`, but has the client's name if authentication was disabled.
  return name !== '' && !automated && !(claimed && isAgentClient(name)) && !isReportKey(key);
}

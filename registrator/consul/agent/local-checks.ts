import type { CheckStatus } from '../../../model/services/check-result.ts';

/** The service and node checks of this agent, for the sessions that depend on them. */
export interface LocalChecks {
  /** Resolves when saved registrations and definition files have been loaded, and their checks have a result. */
  readonly ready: Promise<void>;
  /** Undefined if the check does not exist. */
  statusOf(id: string): CheckStatus | undefined;
  /** Calls `listener` after a status has changed or a check was removed. */
  onChange(listener: () => void): void;
}

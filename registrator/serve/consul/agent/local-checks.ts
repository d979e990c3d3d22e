import type { CheckStatus } from '../../../../model/services/check-result.ts';
import type { ApiSources } from '../../../sources/api/sources.ts';

/** The service and node checks of this agent, for the sessions that depend on them. */
export interface LocalChecks {
  /** Resolves when saved registrations and definition files have been loaded, and their checks have a result. */
  readonly ready: Promise<void>;
  /** Undefined if the check does not exist. */
  statusOf(id: string): CheckStatus | undefined;
  /** Calls `listener` after a status has changed or a check was removed. */
  onChange(listener: () => void): void;
}

export function localChecks({ registrations, hostChecks, files }: ApiSources): LocalChecks {
  const sources = [registrations, hostChecks.registrations];
  const decided = async (): Promise<void> => {
    await files.loaded;
    await Promise.all([registrations.decided(), hostChecks.decided()]);
  };
  return {
    ready: decided(),
    statusOf: (id) => (registrations.findCheck(id) ?? hostChecks.registrations.findCheck(id))?.status,
    onChange(listener) {
      for (const source of sources) source.onChange(listener);
    },
  };
}

import type { CheckStatus } from '../../../../model/services/check-result.ts';
import type { ApiSources } from '../../../sources/api/sources.ts';

/** Exposes this agent's service and node checks to the sessions that depend on them. */
export interface LocalChecks {
  /** Resolves once saved registrations and definition files have loaded and their checks have reported. */
  readonly ready: Promise<void>;
  /** Returns undefined if the check does not exist. */
  findStatus(id: string): CheckStatus | undefined;
  /** Calls `listener` after a check changes status or is removed. */
  onChange(listener: () => void): void;
}

export function createLocalChecks({ registrations, hostChecks, files }: ApiSources): LocalChecks {
  const sources = [registrations, hostChecks.registrations];
  const waitUntilReady = async (): Promise<void> => {
    await files.loaded;
    await Promise.all([registrations.waitForResults(), hostChecks.waitForResults()]);
  };
  return {
    ready: waitUntilReady(),
    findStatus: (id) => (registrations.findCheck(id) ?? hostChecks.registrations.findCheck(id))?.status,
    onChange(listener) {
      for (const source of sources) source.onChange(listener);
    },
  };
}

/** The services and node checks from the agent's API and from Consul's definition files. */
import { join } from 'node:path';
import { consulFileForm, consulForm, FILE_FORM } from '../../definitions/consul/form.ts';
import { ownForm } from '../../definitions/native/registration.ts';
import { FileDefinitions } from './file-definitions.ts';
import { HostChecks } from './host-checks.ts';
import { Registrations } from './registrations.ts';
import { StateFolder } from './state-directory.ts';

export interface ApiSources {
  readonly registrations: Registrations;
  readonly hostChecks: HostChecks;
  readonly files: FileDefinitions;
}

/** Without `stateDir`, nothing survives a restart of the agent. */
export function apiSources(stateDir: string | undefined, allowCommands: boolean): ApiSources {
  const folder = (...path: string[]) => (stateDir === undefined ? undefined : new StateFolder(join(stateDir, ...path)));
  const forms = { api: ownForm, consul: consulForm, [FILE_FORM]: consulFileForm };
  const registrations = new Registrations({ forms, state: folder(), allowCommands });
  const hostChecks = new HostChecks({ state: folder('host'), allowCommands });
  return { registrations, hostChecks, files: new FileDefinitions(registrations, hostChecks) };
}

/** The services and node checks from the agent's API and from Consul's definition files. */
import { join } from 'node:path';
import {
  CONSUL_FILE_FORMAT,
  parseConsulFileRegistration,
  parseConsulRegistration,
} from '../../definitions/consul/form.ts';
import { parseNativeRegistration } from '../../definitions/native/registration.ts';
import { FileDefinitions } from './file-definitions.ts';
import { HostChecks } from './host-checks.ts';
import { Registrations } from './registrations.ts';
import { StateDirectory } from './state-directory.ts';

export interface ApiSources {
  readonly registrations: Registrations;
  readonly hostChecks: HostChecks;
  readonly files: FileDefinitions;
}

/** Without `stateDir`, nothing survives a restart of the agent. */
export function createApiSources(stateDir: string | undefined, allowCommands: boolean): ApiSources {
  const openDirectory = (...path: string[]) =>
    stateDir === undefined ? undefined : new StateDirectory(join(stateDir, ...path));
  const forms = {
    api: parseNativeRegistration,
    consul: parseConsulRegistration,
    [CONSUL_FILE_FORMAT]: parseConsulFileRegistration,
  };
  const registrations = new Registrations({ parsers: forms, state: openDirectory(), allowCommands });
  const hostChecks = new HostChecks({ state: openDirectory('host'), allowCommands });
  return { registrations, hostChecks, files: new FileDefinitions(registrations, hostChecks) };
}

/** The environment variable that holds an API token, and how tokens are kept from child processes and templates. */

import type { Environment } from '../../lib/flags/environment.ts';
import { looksLikeToken } from '../credentials/token-secret.ts';

export const TOKEN_VARIABLE = 'ROSTER_TOKEN';

/** A token also works as a password or JWT in these. Other variables may be meant for the child. */
const OWN_VARIABLE = /^(?:ETCDCTL|CONFD|REGISTRATOR)_/;

const containsToken = ([name, value = '']: [string, string | undefined]): boolean =>
  name === TOKEN_VARIABLE || (OWN_VARIABLE.test(name) && looksLikeToken(value));

/** Returns a copy of the process's environment, and removes the tokens from the original, which children inherit. */
export function takeEnvironment(): Environment {
  const environment = { ...process.env };
  for (const [name] of Object.entries(environment).filter(containsToken)) delete process.env[name];
  return environment;
}

export function omitToken(environment: Environment): Environment {
  return Object.fromEntries(Object.entries(environment).filter((variable) => !containsToken(variable)));
}

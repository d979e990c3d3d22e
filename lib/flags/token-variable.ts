/** The environment variable that holds an API token, and how it is kept from child processes and templates. */
import type { Environment } from './environment.ts';

export const TOKEN_VARIABLE = 'ROSTER_TOKEN';

/** Returns a copy of the process's environment, and removes the token from the original, which children inherit. */
export function takeEnvironment(): Environment {
  const environment = { ...process.env };
  delete process.env[TOKEN_VARIABLE];
  return environment;
}

export function omitToken({ [TOKEN_VARIABLE]: _token, ...rest }: Environment): Environment {
  return rest;
}

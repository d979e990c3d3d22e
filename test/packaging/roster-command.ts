import { TestProcess } from '../e2e/discovery/harness.ts';
import { rosterMain } from '../support/roster.ts';

/** Inherited environment variables that would change Roster's behavior. */
const CONFIG_ENV_PATTERN = /^(?:ETCD|ETCDCTL|CONFD|DOCKER|NOTIFY|WATCHDOG|REGISTRATOR)_/;

/** Starts `roster` with the given arguments, configured only by `env`. */
export function startRosterCommand(args: readonly string[], env: Readonly<Record<string, string>> = {}): TestProcess {
  const unset = Object.keys(process.env).filter((name) => CONFIG_ENV_PATTERN.test(name) && !(name in env));
  const cleared = unset.flatMap((name) => ['-u', name]);
  const actor = new TestProcess('env', [...cleared, process.execPath, rosterMain, ...args], env);
  actor.child.stdout!.resume();
  return actor;
}

/** Returns the HTTP status of a GET request, or 0 if there is no response. */
export async function fetchStatus(url: string): Promise<number> {
  return fetch(url).then(
    (response) => response.status,
    () => 0,
  );
}

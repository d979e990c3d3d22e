import { Actor } from '../e2e/discovery/stage.ts';
import { rosterMain } from '../support/roster.ts';

/** Inherited environment variables that would change Roster's behavior. */
const OWN = /^(?:ETCD|ETCDCTL|CONFD|DOCKER|NOTIFY|WATCHDOG|REGISTRATOR)_/;

/** Starts `roster` with the given arguments, configured only by `env`. */
export function startRosterCommand(args: readonly string[], env: Readonly<Record<string, string>> = {}): Actor {
  const unset = Object.keys(process.env).filter((name) => OWN.test(name) && !(name in env));
  const cleared = unset.flatMap((name) => ['-u', name]);
  const actor = new Actor('env', [...cleared, process.execPath, rosterMain, ...args], env);
  actor.child.stdout!.resume();
  return actor;
}

/** Returns the HTTP status of a GET request, or 0 if there is no response. */
export async function statusOf(url: string): Promise<number> {
  return fetch(url).then(
    (response) => response.status,
    () => 0,
  );
}

/** The three members used in the docs: `a`, `b` and `c`, at 10.0.0.1 to 10.0.0.3. */
import { freePort } from '../support/ports.ts';

const NAMES = ['a', 'b', 'c'];

/** Maps each member address in the docs to a free port on 127.0.0.1. */
export async function allocateMemberAddresses(): Promise<Record<string, string>> {
  const addresses: Record<string, string> = {};
  for (const i of NAMES.keys())
    for (const port of [2379, 2380]) addresses[`10.0.0.${i + 1}:${port}`] = `127.0.0.1:${await freePort()}`;
  return addresses;
}

/**
 * Returns commands that start `b` and `c`. The page starts only `a`, and says to run the same command on the other
 * members with their own addresses.
 */
export function formatOtherMemberCommands(flags: string): string {
  const commands = NAMES.slice(1).map((name, i) => {
    const [peer, client] = [`http://10.0.0.${i + 2}:2380`, `http://10.0.0.${i + 2}:2379`];
    return `roster serve --name ${name} --data-dir member-${name} \\
  --listen-peer-urls ${peer} --initial-advertise-peer-urls ${peer} \\
  --listen-client-urls ${client} --advertise-client-urls ${client} ${flags} &`;
  });
  return commands.join('\n');
}

export const INITIAL_CLUSTER = `--initial-cluster ${NAMES.map((name, i) => `${name}=http://10.0.0.${i + 1}:2380`).join(',')}`;
/** A command that succeeds once all three members are healthy. */
export const HEALTH_CHECK_COMMAND = 'rosterctl --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 endpoint health';

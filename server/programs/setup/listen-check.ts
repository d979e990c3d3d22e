/** Checks that a member can listen on its address, before any settings are written. */
import { lookup } from 'node:dns/promises';
import { createServer } from 'node:net';
import { startListening } from '../../../lib/net/listen.ts';
import { isLoopback, isWildcard, type MemberPlan } from './addresses.ts';
import { setupError } from './files.ts';

/** Rejects with a RosterError. --listen-address is not checked, because it may name an address that is not up yet. */
export async function checkListenAddress({ name, members, listenAddress }: MemberPlan): Promise<void> {
  const address = members.get(name)!;
  if (listenAddress !== '' || isLoopback(address)) return;
  const problem = await findProblem(address);
  if (problem === undefined) return;
  throw setupError(
    `cannot listen on ${address}: ${problem}\n` +
      'Check the address. If it is correct, add --listen-address with the IP address to listen on, ' +
      "such as this host's private address behind NAT, or an address that is not up yet.",
  );
}

async function findProblem(address: string): Promise<string | undefined> {
  if (isWildcard(address)) return 'other hosts cannot connect to a wildcard address';
  const host = (await lookup(address).catch(() => undefined))?.address;
  if (host === undefined) return 'the name does not resolve';
  // Debian maps the hostname to 127.0.1.1.
  if (isLoopback(host)) return `it resolves to ${host}, which other hosts cannot reach`;
  const server = createServer();
  try {
    await startListening(server, { host, port: 0 });
    return undefined;
  } catch {
    return `this host does not have ${host === address ? 'that address' : `the address ${host}`}`;
  } finally {
    server.close();
  }
}

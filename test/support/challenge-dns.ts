/** Runs Pebble's own DNS server, with a hook that changes its TXT records. */
import { spawn } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { vi } from 'vitest';
import { readFileOrEmpty } from '../../lib/files/read-file.ts';
import { freePort } from './ports.ts';
import { WAIT_TIMEOUT_MS } from './timeouts.ts';

/** The hook prints this, as a script under `set -x` would print its token. */
export const PROVIDER_TOKEN = 'token-of-the-dns-provider';

export interface ChallengeDns {
  /** `127.0.0.1:port` */
  readonly address: string;
  readonly hook: string;
  /** The arguments of each completed call of the hook. */
  listCalls(): string[];
  setAlias(name: string, target: string): Promise<void>;
  stop(): Promise<void>;
}

/** `program` is the path of the `pebble-challtestsrv` peer. */
export async function startChallengeDns(program: string): Promise<ChallengeDns> {
  const directory = mkdtempSync(join(tmpdir(), 'roster-challenge-dns-'));
  const [address, management] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const [hook, calls] = [join(directory, 'hook.mjs'), join(directory, 'calls')];
  const script = `#!${process.execPath}
import { appendFileSync } from 'node:fs';
const [verb, host, value] = process.argv.slice(2);
console.error('${PROVIDER_TOKEN}');
const body = JSON.stringify({ host, value });
await fetch('http://${management}/' + { present: 'set-txt', cleanup: 'clear-txt' }[verb], { method: 'POST', body });
appendFileSync(${JSON.stringify(calls)}, [verb, host, value].join(' ') + '\\n');
`;
  writeFileSync(hook, script, { mode: 0o755 });
  const disabled = ['doh', 'http01', 'https01', 'tlsalpn01'].map((name) => `-${name}=`);
  const child = spawn(program, [`-dnsserver=${address}`, `-management=${management}`, ...disabled], {
    stdio: 'ignore',
  });
  const closed = once(child, 'close');
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await closed;
    rmSync(directory, { recursive: true, force: true });
  };
  const resolver = new Resolver();
  resolver.setServers([address]);
  const probe = () => Promise.all([resolver.resolve4('example.com'), fetch(`http://${management}/`)]);
  await vi.waitFor(probe, WAIT_TIMEOUT_MS).catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return {
    address,
    hook,
    listCalls: () => readFileOrEmpty(calls).split('\n').slice(0, -1),
    async setAlias(host, target) {
      await fetch(`http://${management}/set-cname`, { method: 'POST', body: JSON.stringify({ host, target }) });
    },
    stop,
  };
}

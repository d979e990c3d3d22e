/** Runs a real Consul next to the agent's API so that both can receive the same requests. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseLayout } from '../../../../registrator/layouts/layouts.ts';
import { startApiAgent } from '../../../registrator/serve/api/agent.ts';
import { type RunningStore, startStore } from '../../../registrator/store.ts';
import { eventually } from '../../../registrator/wait.ts';
import { freePort } from '../../../support/ports.ts';

export interface ConsulPair {
  readonly consul: string;
  readonly agent: string;
  stop(): Promise<void>;
}

/** Starts both as node `h1`. The agent serves the `/kv` prefix of a fresh store at `kv/`. */
export async function startConsulPair(consulBinary: string, openStore = startStore): Promise<ConsulPair> {
  const [consul, store] = await Promise.all([startConsul(consulBinary), openStore()]);
  const agent = await startAgent(store);
  const stop = async (): Promise<void> => {
    await agent.stop();
    await Promise.all([store.stop(), consul.stop()]);
  };
  return { consul: consul.url, agent: agent.url, stop };
}

async function startAgent({ endpoint }: RunningStore) {
  const agent = await startApiAgent({ endpoint, layouts: [parseLayout('json')], enableDiscovery: true, kv: '/kv' });
  await agent.agent.ready;
  return agent;
}

async function startConsul(consulBinary: string): Promise<{ url: string; stop(): Promise<void> }> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-consul-'));
  const [http, lan, wan, server] = await Promise.all([freePort(), freePort(), freePort(), freePort()]);
  const loopback = '127.0.0.1';
  const ports = { http, serf_lan: lan, serf_wan: wan, server, dns: -1, grpc: -1 };
  const settings = { disable_update_check: true, bind_addr: loopback, client_addr: loopback, node_name: 'h1', ports };
  await writeFile(join(directory, 'consul.json'), JSON.stringify(settings));
  const child = spawn(consulBinary, ['agent', '-dev', '-config-file', join(directory, 'consul.json')], {
    stdio: 'ignore',
  });
  const url = `http://${loopback}:${http}`;
  await eventually('Consul knows its node', async () => {
    const found = await fetch(`${url}/v1/catalog/node/h1`).catch(() => undefined);
    return found?.ok === true && (await found.json()) !== null;
  });
  const stop = async (): Promise<void> => {
    if (child.exitCode === null) {
      const exited = once(child, 'exit');
      child.kill('SIGKILL');
      await exited;
    }
    await rm(directory, { recursive: true });
  };
  return { url, stop };
}

/**
 * Stands in for consul-template: renders the proxy configurations from a blocking query to the local Consul agent.
 * It allows stale reads, and leaves the files unchanged while the query fails.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { sleep } from '../../lib/async/wait.ts';
import { runCommand } from '../support/site-host.ts';
import { PROXIES, type ReverseProxy } from './proxies.ts';

const HEALTH_QUERY_URL = 'http://127.0.0.1:8500/v1/health/service/web?passing&stale&wait=60s';
const RETRY_MS = 250;
/** HAProxy ignores a reload signal while it is still reloading. */
const RELOAD_MS = 200;

interface Entry {
  readonly Node: { readonly Node: string; readonly Address: string };
  readonly Service: { readonly Port: number };
}

async function render(proxy: ReverseProxy, entries: readonly Entry[]): Promise<void> {
  const lines = entries.map(({ Node, Service }) =>
    proxy.formatServerLine(Node.Node, `${Node.Address}:${Service.Port}`),
  );
  const config = proxy.config(lines.sort().join('') || proxy.placeholder);
  if (existsSync(proxy.file) && readFileSync(proxy.file, 'utf8') === config) return;
  const staged = `${proxy.file}.staged`;
  writeFileSync(staged, config);
  await runCommand('sh', '-c', proxy.buildCheckCommand(staged));
  renameSync(staged, proxy.file);
  await runCommand('sh', '-c', proxy.reloadCommand);
  await sleep(RELOAD_MS);
}

// Runs until the site's PID namespace is torn down.
for (let index = 0; ;) {
  try {
    const response = await fetch(`${HEALTH_QUERY_URL}&index=${index}`);
    if (!response.ok) throw new Error(await response.text());
    const entries = (await response.json()) as Entry[];
    const next = Number(response.headers.get('x-consul-index'));
    console.log(`${new Date().toISOString()} index ${next}: ${entries.length} instances`);
    await Promise.all(PROXIES.map((proxy) => render(proxy, entries)));
    index = next < index ? 0 : next;
  } catch (error) {
    console.log(`${new Date().toISOString()} ${String(error)}`);
    // A rebuilt server has a lower index, so the old index would block for the whole wait time.
    index = 0;
    await sleep(RETRY_MS);
  }
}

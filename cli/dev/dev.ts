/**
 * `roster dev`: runs a store, agents, and renderers in one process alongside demo services, and prints their activity.
 * On exit, stops everything it started and removes its temporary directory.
 */

import { readFile } from 'node:fs/promises';
import { formatAgentAuthor } from '../../client/etcd/author-name.ts';
import { Client } from '../../client/etcd/client.ts';
import type { RendererHooks } from '../../confd/events.ts';
import { waitForAbort } from '../../lib/async/wait.ts';
import { type Logger, silentLogger } from '../../lib/log/log.ts';
import { tryPort } from '../../lib/net/free-port.ts';
import { DEMO_MEMBER_NAME } from '../../model/demo.ts';
import { formatEndpoint } from '../../model/services/instance.ts';
import { NAME_KEY } from '../../model/store-name.ts';
import type { ServiceChange } from '../../registrator/service/service.ts';
import { createLogger } from '../../server/config/log.ts';
import { readServeFlags } from '../../server/config/serve-flags.ts';
import { startServer } from '../../server/programs/serve/serve.ts';
import { startBrokenBuild } from './broken-build.ts';
import { startDemoAgent, startSampleAgent } from './demo-agent.ts';
import { buildClientOptions, publishReleases } from './demo-config.ts';
import { startDemoGrpc } from './demo-grpc.ts';
import { runDemoRenderer } from './demo-renderer.ts';
import { DemoServices } from './demo-services.ts';
import { formatSteps } from './demo-steps.ts';
import { REQUESTS_PER_SECOND, sendTraffic } from './demo-traffic.ts';
import { ORDERS_IDS, ORDERS_ROUTE, startOrdersInstance } from './orders-instances.ts';
import { createWorkspace, type Workspace, writeDefinition } from './workspace.ts';

const PREFERRED_PORT = 2379;
/** Consul's default HTTP port, where Consul clients expect the agent. */
const CONSUL_PORT = 8500;
/** The demo services with their tags. */
const SERVICES = { 'web-1': 'blue', 'web-2': 'green' } as const;

export type PrintLine = (line: string) => void;

/** Runs until `signal` is aborted. If a component fails to start, stops the rest and rejects. */
export async function runDev(signal: AbortSignal, print: PrintLine = console.log): Promise<void> {
  const closers: (() => Promise<unknown>)[] = [];
  try {
    await start(signal, print, closers);
  } finally {
    // Restoring a closed terminal fails, but the remaining closers must still run.
    const failures: unknown[] = [];
    for (const close of closers.reverse()) await close().catch((error: unknown) => failures.push(error));
    if (failures.length > 0 && !signal.aborted) print(`cannot clean up: ${failures.map(String).join('; ')}`);
  }
}

async function start(signal: AbortSignal, print: PrintLine, closers: (() => Promise<unknown>)[]): Promise<void> {
  const logEvent: PrintLine = (line) => print(`${new Date().toTimeString().slice(0, 8)}  ${line}`);
  const workspace = await createWorkspace();
  closers.push(() => workspace.remove());

  const port = await choosePort(PREFERRED_PORT);
  const url = `http://127.0.0.1:${port}`;
  const flags = readServeFlags(
    [
      '--name',
      DEMO_MEMBER_NAME,
      '--data-dir',
      workspace.dataDir,
      '--listen-client-urls',
      url,
      '--advertise-client-urls',
      url,
      '--auto-compaction-retention',
      '1h',
      // No other member will join.
      '--listen-peer-urls',
      'http://127.0.0.1:0',
      // Users open this port in a browser, so guard against DNS rebinding.
      '--host-whitelist',
      '127.0.0.1,localhost',
    ],
    {},
  );
  const server = await startServer(flags, createLogger({ level: 'warn', format: 'console' }));
  closers.push(() => server.stop());

  // The console lists changes by any other author as user activity.
  const client = new Client({ ...buildClientOptions(url), author: formatAgentAuthor('registrator') });
  closers.push(async () => client.close());
  await client.put(NAME_KEY, 'demo');
  await publishReleases(url);
  printIntro(print, url, workspace);
  if (port !== PREFERRED_PORT) print(`Port ${PREFERRED_PORT} is in use, so the demo listens on port ${port}.\n`);

  const onChange = (change: ServiceChange) => logEvent(describeChange(change));
  // These start first, while this process is idle.
  const orders = ORDERS_IDS.map((id) => {
    const log: Logger = { ...silentLogger, error: (_fields, message) => logEvent(wrapEvent(`${id}: ${message}`)) };
    return startOrdersInstance(url, id, { log, onChange });
  });
  closers.push(() => Promise.all(orders.map(({ close }) => close())));

  closers.push(await startBrokenBuild(workspace.brokenDefinition));

  const demo = new DemoServices(SERVICES, url, {
    onExit: (name) => logEvent(`process exited      ${name}`),
    onGreeting: (name, greeting) =>
      logEvent(`config applied      ${name}: greeting=${JSON.stringify(greeting ?? null)}`),
  });
  closers.push(() => demo.close());
  for (const name of Object.keys(SERVICES)) await demo.start(name);
  await writeDefinition(workspace, demo.list());

  const grpc = await startDemoGrpc(client, workspace);
  if (grpc !== undefined) closers.push(grpc.close);

  const apiPort = await choosePort(CONSUL_PORT);
  const agent = await startDemoAgent({ url, client, files: workspace.servicesDir, apiPort, onChange });
  closers.push(() => agent.close());
  const registered = [agent, ...orders].map(({ ready }) => ready);
  for (const { host, files } of workspace.agents) {
    const sample = await startSampleAgent(client, host, files);
    closers.push(() => sample.close());
    registered.push(sample.ready);
  }
  await Promise.race([Promise.all(registered), waitForAbort(signal)]);

  let markRendered = () => {};
  const firstServices = new Promise<void>((resolve) => {
    markRendered = resolve;
  });
  const rendererClient = new Client({ ...buildClientOptions(url), author: formatAgentAuthor('confd') });
  closers.push(async () => rendererClient.close());
  const hooks: RendererHooks = {
    onRender({ dest }) {
      if (dest === workspace.upstreamsFile) void printRenderedFile(logEvent, print, dest).then(markRendered);
    },
    onFailure: ({ stage, message }) => logEvent(`${stage} failed  ${message}`),
  };
  const stop = new AbortController();
  const running = [
    ...workspace.renderers.map((host) => runDemoRenderer(rendererClient, host, hooks, stop.signal)),
    sendTraffic({ ...workspace, route: ORDERS_ROUTE }, stop.signal),
  ];
  closers.push(() => {
    stop.abort();
    return Promise.allSettled(running);
  });

  // Suggests commands only once the first services are in the rendered file.
  await Promise.race([firstServices, waitForAbort(signal)]);
  if (signal.aborted) return;
  print(
    `\n${formatSteps({ ...workspace, url, consulPort: apiPort, services: demo.list(), grpcClient: grpc?.scriptPath })}\n`,
  );
  if (process.stdin.isTTY) print('In this terminal, press 1 or 2 to stop or restart web-1 or web-2.');
  print(`Open the console at ${url}/console/\n`);
  closers.push(bindToggleKeys(demo, logEvent));

  const failure = await Promise.race([waitForAbort(signal), server.ended, ...running]);
  if (failure instanceof Error) throw failure;
  print('\nStopping the demo.');
}

function printIntro(print: PrintLine, url: string, workspace: Workspace): void {
  print(`Roster demo: a store, agents and renderers in one process. The web and orders
services are real; services tagged "sample" and their hosts are simulated.
A stand-in for nginx and its clients sends ${REQUESTS_PER_SECOND} requests a second to orders, and
logs the results for the renderer to count.
Press Ctrl-C to stop the demo and remove its files.

  console     ${url}/console/
  etcd API    ${url}
  services    ${workspace.definition}
  template    ${workspace.template}
  output      ${workspace.upstreamsFile}
`);
}

const STATE_NAMES: Readonly<Record<string, string>> = { up: 'healthy', failing: 'unhealthy' };

/** Changes come from the `json` layout, which also includes unhealthy services. */
function describeChange({ kind, service }: ServiceChange): string {
  const { name, id, state, tags } = service;
  const health = kind === 'down' ? 'removed' : (STATE_NAMES[state] ?? state);
  const tagList = tags.length === 0 ? '' : `, tags: ${tags.join(', ')}`;
  return `instance ${health.padEnd(9)}  ${name}/${id} at ${formatEndpoint(service)}${tagList}`;
}

/** Wraps the text so that it fits in 80 columns after the time. */
const wrapEvent = (text: string): string => text.replace(/(?=.{71})(.{1,70}) /gy, `$1\n${' '.repeat(10)}`);

async function printRenderedFile(logEvent: PrintLine, print: PrintLine, dest: string): Promise<void> {
  // The next change may have replaced or removed the file already; it prints its own message.
  const text = await readFile(dest, 'utf8').catch(() => '');
  logEvent(`file rendered       ${dest}`);
  print(text.trimEnd().replace(/^/gm, '          | '));
}

/** On a terminal, the digit keys stop and start the services. Returns a function that restores the terminal. */
function bindToggleKeys(demo: DemoServices, logEvent: PrintLine): () => Promise<void> {
  const { stdin } = process;
  if (!stdin.isTTY) return async () => {};
  const onKey = (data: Buffer) => {
    const key = data.toString();
    const service = demo.list()[Number(key) - 1];
    if (key === '\x03' || key === 'q') process.kill(process.pid, 'SIGINT');
    else if (service === undefined) return;
    else if (service.pid !== undefined) demo.stop(service.name);
    else demo.start(service.name).catch((error: Error) => logEvent(error.message));
  };
  stdin.setRawMode(true);
  stdin.on('data', onKey);
  return async () => {
    stdin.off('data', onKey);
    stdin.setRawMode(false);
    stdin.pause();
  };
}

/** Returns `preferred` if it is free, or any free port otherwise. */
async function choosePort(preferred: number): Promise<number> {
  const host = '127.0.0.1';
  return (await tryPort({ host, port: preferred })) ?? (await tryPort({ host, port: 0 }))!;
}

/**
 * `roster dev`: runs store, agent, renderer and two demo services in one process, and prints what happens. Stops
 * everything it started and removes its temporary directory.
 */

import { readFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { hostname } from 'node:os';
import { Client } from '../../../client/client.ts';
import { Publisher } from '../../../confd/program/publisher.ts';
import { Renderer } from '../../../confd/render/renderer.ts';
import { rpcs } from '../../../core/rpc/table.ts';
import { silentLogger } from '../../../lib/host/log.ts';
import { formatEndpoint } from '../../../model/services/instance.ts';
import type { ServiceChange } from '../../../registrator/service.ts';
import { createLogger } from '../../config/log.ts';
import { isExecutable } from '../../config/package-files.ts';
import { readServeFlags } from '../../config/serve-flags.ts';
import { startServer } from '../serve/serve.ts';
import { startDemoAgent } from './demo-agent.ts';
import { CONFIGURATION, publishFirst } from './demo-config.ts';
import { startDemoGrpc } from './demo-grpc.ts';
import { DemoServices } from './demo-services.ts';
import { createWorkspace, type Workspace, writeDefinition } from './workspace.ts';

const PREFERRED_PORT = 2379;
/** Consul's port, on which its clients ask the agent. */
const CONSUL_PORT = 8500;
/** The demo services with their tags. */
const SERVICES = { 'web-1': 'blue', 'web-2': 'green' } as const;
/** Interval at which the renderer checks the rendered file. */
const RECONCILE_INTERVAL_MS = 10_000;

export type Say = (line: string) => void;

/** Runs until `signal` is aborted. If something cannot start, stops everything else and rejects. */
export async function runDev(signal: AbortSignal, say: Say = console.log): Promise<void> {
  const closers: (() => Promise<unknown>)[] = [];
  try {
    await start(signal, say, closers);
  } finally {
    // A terminal that is gone cannot be restored, and everything else must be closed all the same.
    const failures: unknown[] = [];
    for (const close of closers.reverse()) await close().catch((error: unknown) => failures.push(error));
    if (failures.length > 0 && !signal.aborted) say(`cannot clean up: ${failures.map(String).join('; ')}`);
  }
}

async function start(signal: AbortSignal, say: Say, closers: (() => Promise<unknown>)[]): Promise<void> {
  const tell: Say = (line) => say(`${new Date().toTimeString().slice(0, 8)}  ${line}`);
  const workspace = await createWorkspace();
  closers.push(() => workspace.remove());

  const port = await choosePort(PREFERRED_PORT);
  const url = `http://127.0.0.1:${port}`;
  const flags = readServeFlags(
    [
      '--data-dir',
      workspace.dataDir,
      '--listen-client-urls',
      url,
      '--advertise-client-urls',
      url,
      // No other member will join.
      '--listen-peer-urls',
      'http://127.0.0.1:0',
      // A browser is invited to this port. No page of another site can use it under a name of its own.
      '--host-whitelist',
      '127.0.0.1,localhost',
    ],
    {},
  );
  const server = await startServer(flags, createLogger({ level: 'warn', format: 'console' }));
  closers.push(() => server.stop());

  const client = new Client({ endpoints: [url] });
  closers.push(async () => client.close());
  await publishFirst(client);
  const demo = new DemoServices(SERVICES, url, {
    onExit: (name) => tell(`service gone      ${name} has ended`),
    onGreeting: (name, greeting) => tell(`configuration     ${name} now says ${JSON.stringify(greeting ?? null)}`),
  });
  closers.push(() => demo.close());
  for (const name of Object.keys(SERVICES)) await demo.start(name);
  await writeDefinition(workspace, demo.list());

  introduce(say, url, workspace);
  if (port !== PREFERRED_PORT) say(`Port ${PREFERRED_PORT} is in use, so this store is on port ${port}.\n`);

  let rendered = () => {};
  const firstServices = new Promise<void>((resolve) => {
    rendered = resolve;
  });
  // The console shows the state of the template.
  const publisher = new Publisher(client, { node: hostname(), withOutput: true, log: silentLogger });
  closers.push(() => publisher.close());
  const renderer = new Renderer(client, {
    confDir: workspace.confDir,
    log: silentLogger,
    publisher,
    hooks: {
      onRender({ dest, revision, keys }) {
        void show(tell, say, dest, revision).then(keys.length > 0 ? rendered : undefined);
      },
      onFailure: ({ stage, message }) => tell(`${stage} failed  ${message}`),
    },
  });
  const rendererStop = new AbortController();
  const rendering = renderer.run({ mode: 'watch', intervalMs: RECONCILE_INTERVAL_MS }, rendererStop.signal);
  closers.push(() => {
    rendererStop.abort();
    return rendering;
  });

  const apiPort = await choosePort(CONSUL_PORT);
  const onChange = (change: ServiceChange) => tell(describe(change));
  const agent = await startDemoAgent({ url, client, files: workspace.servicesDir, apiPort, onChange });
  closers.push(() => agent.close());
  await agent.ready;
  // Suggests commands only once the first services are in the rendered file.
  await Promise.race([firstServices, stopped(signal)]);
  suggest(say, { url, consulPort: apiPort }, workspace, demo);
  closers.push(await startDemoGrpc(client, workspace, say));
  closers.push(toggleByKeys(demo, tell));

  const failure = await Promise.race([stopped(signal), server.ended, rendering]);
  if (failure instanceof Error) throw failure;
  say('\nstopping');
}

function stopped(signal: AbortSignal): Promise<undefined> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(undefined);
    else signal.addEventListener('abort', () => resolve(undefined), { once: true });
  });
}

function introduce(say: Say, url: string, workspace: Workspace): void {
  say(`Console: ${url}/console/

Roster: store, agent, renderer and two demo services in one process. Ctrl-C stops them and removes all files.

  store       ${url}   etcd's v3 API, gRPC and JSON
  services    ${workspace.definition}
  template    ${workspace.template}
  file        ${workspace.upstreams}
`);
}

/** The changes are those of the `json` layout, which also has services that are not healthy. */
function describe({ kind, service }: ServiceChange): string {
  const { name, id, state, tags } = service;
  const health = kind === 'down' ? 'removed' : state;
  return `service ${health.padEnd(8)}  ${name}/${id} at ${formatEndpoint(service)}, tags: ${tags.join(', ') || 'none'}`;
}

async function show(tell: Say, say: Say, dest: string, revision: number): Promise<void> {
  // The next change may have replaced or removed the file already; it prints its own message.
  const text = await readFile(dest, 'utf8').catch(() => '');
  tell(`file written  ${dest} at revision ${revision}`);
  say(text.trimEnd().replace(/^/gm, '          | '));
}

function suggest(
  say: Say,
  { url, consulPort }: { url: string; consulPort: number },
  workspace: Workspace,
  demo: DemoServices,
): void {
  const [first] = demo.list();
  const endpoint = url.replace('http://', '');
  const rosterctl = isExecutable() ? 'rosterctl' : 'npx rosterctl';
  say(`
Try, in another terminal:
  kill ${first!.pid}                         stop ${first!.name}: its check fails, and the file is updated
  cat ${workspace.upstreams}
  npx rosterctl --endpoints ${endpoint} config publish ${CONFIGURATION} greeting=ahoy -m "Try it" --canary instance=${first!.name}
  ${rosterctl} --endpoints ${endpoint} get --prefix /services/
  ${rosterctl} --endpoints ${endpoint} get --prefix /catalog/    tags and health
  ETCDCTL_API=3 etcdctl --endpoints ${endpoint} put /services/web/by-hand 127.0.0.1:8000
  curl ${url}${rpcs.range.http[0]} -d '{"key":"Lw==","range_end":"MA=="}'
  curl ${url}/health; curl ${url}/metrics
  curl 127.0.0.1:${consulPort}/v1/catalog/service/web    for programs that use Consul
${
  process.stdin.isTTY
    ? `Or press ${Object.keys(SERVICES)
        .map((name, i) => `${i + 1} (stop or start ${name})`)
        .join(', ')}.\n`
    : ''
}`);
}

/** On a terminal, the digit keys stop and start the services. Returns a function that restores the terminal. */
function toggleByKeys(demo: DemoServices, tell: Say): () => Promise<void> {
  const { stdin } = process;
  if (!stdin.isTTY) return async () => {};
  const onKey = (data: Buffer) => {
    const key = data.toString();
    const service = demo.list()[Number(key) - 1];
    if (key === '\x03' || key === 'q') process.kill(process.pid, 'SIGINT');
    else if (service === undefined) return;
    else if (service.pid !== undefined) demo.stop(service.name);
    else demo.start(service.name).catch((error: Error) => tell(error.message));
  };
  stdin.setRawMode(true);
  stdin.on('data', onKey);
  return async () => {
    stdin.off('data', onKey);
    stdin.setRawMode(false);
    stdin.pause();
  };
}

/** Returns the port if it is free, otherwise any free one. */
async function choosePort(preferred: number): Promise<number> {
  return (await tryPort(preferred)) ?? (await tryPort(0))!;
}

function tryPort(port: number): Promise<number | undefined> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once('error', () => resolve(undefined));
    probe.listen(port, '127.0.0.1', () => {
      const got = (probe.address() as { port: number }).port;
      probe.close(() => resolve(got));
    });
  });
}

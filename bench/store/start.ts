/**
 * `npm run bench -- start`: measures the startup time and footprint of CLI commands and of a new store. Compares the
 * standalone binary, the npm package, and etcd with etcdctl.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, statSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { getEtcdBinary } from '../support/etcd-binary.ts';
import { median } from '../support/histogram.ts';
import { steadyPort } from '../support/ports.ts';
import { readMemory } from '../support/proc.ts';

const help = `npm run bench -- start [options]
  --file release/linux-x64/roster   the executable file; "npm run package" makes it
  --etcdctl etcdctl                 the client of etcd
  --rounds 9                        measurements of each, in turn`;

/** Polling interval while waiting for a new store to become healthy. */
const POLL_MS = 5;
const START_MS_MAX = 60_000;

interface Target {
  readonly name: string;
  readonly server: readonly string[];
  readonly client: readonly string[];
  /** The binary to deploy, or undefined if the installation consists of multiple files. */
  readonly file: string | undefined;
}

interface Round {
  readonly versionMs: number;
  readonly getMs: number;
  readonly serveMs: number;
  readonly residentBytes: number;
  /** Anonymous memory, which is neither shared with other processes nor backed by a file. */
  readonly privateBytes: number;
}

export async function benchStart(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      file: { type: 'string', default: 'release/linux-x64/roster' },
      etcdctl: { type: 'string', default: 'etcdctl' },
      rounds: { type: 'string', default: '9' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const buildNodeCommand = (path: string): string[] => [
    process.execPath,
    fileURLToPath(new URL(path, import.meta.url)),
  ];
  const targets: Target[] = [
    { name: 'executable file', server: [values.file, 'serve'], client: [`${values.file}ctl`], file: values.file },
    {
      name: `npm, Node ${process.versions.node}`,
      server: [...buildNodeCommand('../../server/main.js'), 'serve'],
      client: buildNodeCommand('../../ctl/main.js'),
      file: undefined,
    },
    {
      name: 'etcd, etcdctl',
      server: [getEtcdBinary()],
      client: [values.etcdctl],
      file: findExecutable(getEtcdBinary()),
    },
  ];
  const rounds = new Map<Target, Round[]>(targets.map((target) => [target, []]));
  // The first round only warms the page cache.
  for (let i = 0; i <= Number(values.rounds); i++) {
    for (const target of targets) {
      const round = await measure(target);
      if (i > 0) rounds.get(target)!.push(round);
    }
  }
  console.log('| | file | `version` | `get` | `serve` until healthy | memory | of it private |');
  console.log('| --- | ---: | ---: | ---: | ---: | ---: | ---: |');
  for (const [{ name, file }, all] of rounds) {
    const computeMedian = (field: keyof Round): number => median(all.map((round) => round[field]));
    const cells = [
      file === undefined ? '' : formatMegabytes(statSync(file).size),
      ...(['versionMs', 'getMs', 'serveMs'] as const).map((field) => `${computeMedian(field).toFixed(0)} ms`),
      ...(['residentBytes', 'privateBytes'] as const).map((field) => formatMegabytes(computeMedian(field))),
    ];
    console.log(`| ${name} | ${cells.join(' | ')} |`);
  }
}

async function measure({ server, client }: Target): Promise<Round> {
  const directory = await mkdtemp(join(tmpdir(), 'roster-bench-start-'));
  const url = `http://127.0.0.1:${await steadyPort()}`;
  const peer = `http://127.0.0.1:${await steadyPort()}`;
  const [program, ...serverArgs] = server as [string, ...string[]];
  const flags = ['--data-dir', join(directory, 'data'), '--listen-client-urls', url, '--advertise-client-urls', url];
  flags.push('--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', `default=${peer}`);
  const startMs = performance.now();
  const child = spawn(program, [...serverArgs, ...flags], { stdio: 'ignore' });
  const exited = once(child, 'exit');
  try {
    await waitUntilHealthy(url);
    const serveMs = performance.now() - startMs;
    const { residentBytes } = await readMemory(child.pid!);
    const privateBytes = readPrivateBytes(child.pid!);
    const versionMs = timeCommand([...client, 'version']);
    return {
      versionMs,
      getMs: timeCommand([...client, '--endpoints', url, 'get', 'key']),
      serveMs,
      residentBytes,
      privateBytes,
    };
  } finally {
    child.kill('SIGKILL');
    await exited;
    await rm(directory, { recursive: true, force: true });
  }
}

async function waitUntilHealthy(url: string): Promise<void> {
  const deadline = Date.now() + START_MS_MAX;
  while (Date.now() < deadline) {
    const response = await fetch(`${url}/health`).catch(() => undefined);
    if (response?.ok === true) return;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  throw new Error(`nothing answers at ${url}`);
}

function timeCommand([program, ...args]: readonly string[]): number {
  const startMs = performance.now();
  const { status, error } = spawnSync(program!, args, { stdio: 'ignore', env: { ...process.env, ETCDCTL_API: '3' } });
  if (status !== 0) throw new Error(`${program} ${args.join(' ')} failed`, { cause: error });
  return performance.now() - startMs;
}

function readPrivateBytes(pid: number): number {
  const text = readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1');
  return Number(/^Anonymous:\s+(\d+) kB/m.exec(text)?.[1]) * 1024;
}

function findExecutable(program: string): string {
  const { stdout } = spawnSync('/bin/sh', ['-c', 'command -v "$1"', 'sh', program], { encoding: 'utf8' });
  if (stdout === '') throw new Error(`${program} is not installed`);
  return stdout.trim();
}

const formatMegabytes = (bytes: number): string => `${Math.round(bytes / 1e6)} MB`;

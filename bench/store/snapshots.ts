/**
 * `npm run bench -- snapshots`: moves a store with many keys from etcd to Roster and back with snapshot files. Compares
 * the time and memory of each step with etcd's, and checks that all keys are unchanged.
 */
import { spawn } from 'node:child_process';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { populateStore } from '../support/fill.ts';
import { steadyPort } from '../support/ports.ts';
import { readCpuSeconds, readMemory } from '../support/proc.ts';
import { ROSTER_MAIN } from '../support/programs.ts';
import { MemberUnderTest, type ServerName, startServers } from '../support/servers.ts';
import { fetchHash } from '../support/status.ts';

const help = `npm run bench -- snapshots [options]
  --keys 1000000   number of keys
  --value 256      size of each value in bytes
  --folder DIR     folder for the data and the files (default: the system's temporary folder)`;

const MIB = 1024 * 1024;
const SAMPLE_MS = 20;
const QUOTA_BYTES = String(8 * 1024 * MIB);

interface ResourceUsage {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly peakBytes: number;
}

export async function benchSnapshots(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      keys: { type: 'string', default: '1000000' },
      value: { type: 'string', default: '256' },
      folder: { type: 'string', default: tmpdir() },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const directory = await mkdtemp(join(values.folder, 'roster-bench-snapshots-'));
  try {
    const first = join(directory, 'first.snap');
    const second = join(directory, 'second.snap');
    const cluster = await startServers('etcd', 1, { folder: directory, flags: ['--quota-backend-bytes', QUOTA_BYTES] });
    const [source] = cluster.members;
    let hash: number;
    try {
      await populateStore(source!, { keys: Number(values.keys), valueBytes: Number(values.value) });
      hash = (await fetchHash(source!, 0)).hash;
      await measureSave('etcd', source!, first);
    } finally {
      await cluster.stop();
    }
    await measureStatus(first);
    const roster = await restoreAndStart('roster', directory, first);
    try {
      await measureSave('roster', roster, second);
      await assertHash(roster, hash);
    } finally {
      await roster.stop('SIGTERM');
    }
    await measureStatus(second);
    for (const file of [first, second]) {
      const etcd = await restoreAndStart('etcd', directory, file);
      try {
        await assertHash(etcd, hash);
      } finally {
        await etcd.stop('SIGTERM');
      }
    }
    console.log(`\n  HashKV is ${hash} on all of them`);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

async function measureSave(name: ServerName, member: MemberUnderTest, file: string): Promise<void> {
  const before = (await readMemory(member.pid)).residentBytes;
  const cpuBefore = await readCpuSeconds(member.pid);
  member.startLoopMonitor();
  const { seconds } = await measureCommand('etcdctl', [
    '--endpoints',
    `127.0.0.1:${member.port}`,
    'snapshot',
    'save',
    file,
  ]);
  const loop = await member.stopLoopMonitor();
  const { peakBytes } = await readMemory(member.pid);
  const cpuSeconds = (await readCpuSeconds(member.pid)) - cpuBefore;
  const loopSummary =
    loop === undefined ? '' : `; longest turn ${loop.maxMs.toFixed(0)} ms, p99.9 ${loop.p999Ms.toFixed(1)} ms`;
  const size = ((await stat(file)).size / MIB).toFixed(0);
  printCost(
    `${name}: snapshot save, ${size} MiB`,
    { seconds, cpuSeconds, peakBytes },
    ` (${formatMib(before)} before${loopSummary})`,
  );
}

async function measureStatus(file: string): Promise<void> {
  printCost('  etcdctl snapshot status', await measureCommand('etcdctl', ['snapshot', 'status', file]));
  printCost(
    '  roster snapshot status',
    await measureCommand(process.execPath, [ROSTER_MAIN, 'snapshot', 'status', file]),
  );
}

/** Restores `file` to a new data directory and starts a member on it. */
async function restoreAndStart(name: ServerName, directory: string, file: string): Promise<MemberUnderTest> {
  const [client, peer] = [await steadyPort(), await steadyPort()].map((port) => `http://127.0.0.1:${port}`);
  const dataDir = join(directory, `${name}-${Math.random().toString(36).slice(2)}`);
  const member = ['--name', 'a', '--data-dir', dataDir, '--initial-cluster', `a=${peer}`].concat([
    '--initial-advertise-peer-urls',
    peer!,
  ]);
  const command = ['snapshot', 'restore', file, ...member];
  const cost = await (name === 'etcd'
    ? measureCommand('etcdctl', command)
    : measureCommand(process.execPath, [ROSTER_MAIN, ...command]));
  printCost(`${name}: snapshot restore`, cost);
  const flags = ['--listen-client-urls', client!, '--advertise-client-urls', client!, '--listen-peer-urls', peer!];
  const port = Number(new URL(client!).port);
  const started = new MemberUnderTest(name, port, dataDir, [...member, ...flags, '--quota-backend-bytes', QUOTA_BYTES]);
  started.start();
  await started.waitUntilHealthy();
  return started;
}

async function assertHash(member: MemberUnderTest, hash: number): Promise<void> {
  const actual = (await fetchHash(member, 0)).hash;
  if (actual !== hash) throw new Error(`HashKV is ${actual}, but was ${hash}`);
}

/** Runs a command to completion and returns its resource usage. Rejects if the command fails. */
async function measureCommand(program: string, args: readonly string[]): Promise<ResourceUsage> {
  const startedMs = performance.now();
  const child = spawn(program, args, { stdio: 'ignore', env: { ...process.env, ETCDCTL_API: '3' } });
  let peakBytes = 0;
  let cpuSeconds = 0;
  const sampling = setInterval(() => {
    Promise.all([readMemory(child.pid!), readCpuSeconds(child.pid!)]).then(
      ([memory, seconds]) => {
        peakBytes = Math.max(peakBytes, memory.peakBytes || 0);
        cpuSeconds = Math.max(cpuSeconds, seconds);
      },
      () => {},
    );
  }, SAMPLE_MS);
  try {
    const code = await new Promise((resolve, reject) => child.once('exit', resolve).once('error', reject));
    if (code !== 0) throw new Error(`${program} ${args.join(' ')} ended with ${code}`);
  } finally {
    clearInterval(sampling);
  }
  return { seconds: (performance.now() - startedMs) / 1000, cpuSeconds, peakBytes };
}

function printCost(label: string, { seconds, cpuSeconds, peakBytes }: ResourceUsage, suffix = ''): void {
  const times = `${seconds.toFixed(1).padStart(6)} s   cpu ${cpuSeconds.toFixed(1).padStart(5)} s`;
  console.log(`  ${label.padEnd(34)} ${times}   peak ${formatMib(peakBytes).padStart(9)}${suffix}`);
}

function formatMib(bytes: number): string {
  return `${(bytes / MIB).toFixed(0)} MiB`;
}

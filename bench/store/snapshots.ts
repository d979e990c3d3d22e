/**
 * `npm run bench -- snapshots`: moves a store with many keys from etcd to Roster and back with snapshot files. Compares
 * the time and memory of each step with etcd's, and checks that all keys are unchanged.
 */
import { spawn } from 'node:child_process';
import { mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { fill } from '../support/fill.ts';
import { steadyPort } from '../support/ports.ts';
import { cpuSecondsOf, memoryOf } from '../support/proc.ts';
import { ROSTER_MAIN } from '../support/programs.ts';
import { MemberUnderTest, type ServerName, startServers } from '../support/servers.ts';
import { hashOf } from '../support/status.ts';

const help = `npm run bench -- snapshots [options]
  --keys 1000000   number of keys
  --value 256      size of each value in bytes
  --folder DIR     folder for the data and the files (default: the system's temporary folder)`;

const MIB = 1024 * 1024;
const SAMPLE_MS = 20;
const QUOTA_BYTES = String(8 * 1024 * MIB);

interface Cost {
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
  const folder = await mkdtemp(join(values.folder, 'roster-bench-snapshots-'));
  try {
    const first = join(folder, 'first.snap');
    const second = join(folder, 'second.snap');
    const cluster = await startServers('etcd', 1, { folder, flags: ['--quota-backend-bytes', QUOTA_BYTES] });
    const [source] = cluster.members;
    let hash: number;
    try {
      await fill(source!, { keys: Number(values.keys), valueBytes: Number(values.value) });
      hash = (await hashOf(source!, 0)).hash;
      await save('etcd', source!, first);
    } finally {
      await cluster.stop();
    }
    await status(first);
    const roster = await restored('roster', folder, first);
    try {
      await save('roster', roster, second);
      await mustBeSame(roster, hash);
    } finally {
      await roster.end('SIGTERM');
    }
    await status(second);
    for (const file of [first, second]) {
      const etcd = await restored('etcd', folder, file);
      try {
        await mustBeSame(etcd, hash);
      } finally {
        await etcd.end('SIGTERM');
      }
    }
    console.log(`\n  HashKV is ${hash} on all of them`);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function save(name: ServerName, member: MemberUnderTest, file: string): Promise<void> {
  const before = (await memoryOf(member.pid)).residentBytes;
  const cpuBefore = await cpuSecondsOf(member.pid);
  member.beginLoop();
  const { seconds } = await run('etcdctl', ['--endpoints', `127.0.0.1:${member.port}`, 'snapshot', 'save', file]);
  const loop = await member.endLoop();
  const { peakBytes } = await memoryOf(member.pid);
  const cpuSeconds = (await cpuSecondsOf(member.pid)) - cpuBefore;
  const turns =
    loop === undefined ? '' : `; longest turn ${loop.maxMs.toFixed(0)} ms, p99.9 ${loop.p999Ms.toFixed(1)} ms`;
  const size = ((await stat(file)).size / MIB).toFixed(0);
  tell(`${name}: snapshot save, ${size} MiB`, { seconds, cpuSeconds, peakBytes }, ` (${mib(before)} before${turns})`);
}

async function status(file: string): Promise<void> {
  tell('  etcdctl snapshot status', await run('etcdctl', ['snapshot', 'status', file]));
  tell('  roster snapshot status', await run(process.execPath, [ROSTER_MAIN, 'snapshot', 'status', file]));
}

/** Restores `file` to a new data directory and starts a member on it. */
async function restored(name: ServerName, folder: string, file: string): Promise<MemberUnderTest> {
  const [client, peer] = [await steadyPort(), await steadyPort()].map((port) => `http://127.0.0.1:${port}`);
  const dataDir = join(folder, `${name}-${Math.random().toString(36).slice(2)}`);
  const member = ['--name', 'a', '--data-dir', dataDir, '--initial-cluster', `a=${peer}`].concat([
    '--initial-advertise-peer-urls',
    peer!,
  ]);
  const command = ['snapshot', 'restore', file, ...member];
  const cost = await (name === 'etcd' ? run('etcdctl', command) : run(process.execPath, [ROSTER_MAIN, ...command]));
  tell(`${name}: snapshot restore`, cost);
  const flags = ['--listen-client-urls', client!, '--advertise-client-urls', client!, '--listen-peer-urls', peer!];
  const port = Number(new URL(client!).port);
  const started = new MemberUnderTest(name, port, dataDir, [...member, ...flags, '--quota-backend-bytes', QUOTA_BYTES]);
  started.start();
  await started.answering();
  return started;
}

async function mustBeSame(member: MemberUnderTest, hash: number): Promise<void> {
  const other = (await hashOf(member, 0)).hash;
  if (other !== hash) throw new Error(`HashKV is ${other}, but was ${hash}`);
}

/** Runs a command to completion and returns its resource usage. Rejects if the command fails. */
async function run(program: string, args: readonly string[]): Promise<Cost> {
  const startedMs = performance.now();
  const child = spawn(program, args, { stdio: 'ignore', env: { ...process.env, ETCDCTL_API: '3' } });
  let peakBytes = 0;
  let cpuSeconds = 0;
  const sampling = setInterval(() => {
    Promise.all([memoryOf(child.pid!), cpuSecondsOf(child.pid!)]).then(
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

function tell(what: string, { seconds, cpuSeconds, peakBytes }: Cost, more = ''): void {
  const times = `${seconds.toFixed(1).padStart(6)} s   cpu ${cpuSeconds.toFixed(1).padStart(5)} s`;
  console.log(`  ${what.padEnd(34)} ${times}   peak ${mib(peakBytes).padStart(9)}${more}`);
}

function mib(bytes: number): string {
  return `${(bytes / MIB).toFixed(0)} MiB`;
}

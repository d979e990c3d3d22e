/** `npm run bench -- handshakes`: many `curl` processes open TLS watches at once, while a connected client writes. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { rpcs } from '../../core/rpc/table.ts';
import { sleep } from '../../lib/async/wait.ts';
import { formatNumber, formatTable } from '../report/tables.ts';
import { readEtcdVersion } from '../support/etcd-binary.ts';
import { parseCount } from '../support/flags.ts';
import { median } from '../support/histogram.ts';
import { steadyPort } from '../support/ports.ts';
import { readPreciseCpuMs } from '../support/proc.ts';
import { MemberUnderTest, type ServerName, serverNames } from '../support/servers.ts';

const help = `npm run bench -- handshakes [options]
  --clients 99   number of curl processes
  --rounds 5     each round starts both servers fresh

Requires curl and openssl.`;

const WRITE_INTERVAL_MS = 20;
const CLIENT_TIMEOUT_SECONDS = 60;
const COLUMNS = ['half answered, ms', 'all answered, ms', 'server CPU, ms', 'slowest put, ms'];

interface Certificate {
  readonly cert: string;
  readonly key: string;
}

export async function benchHandshakes(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      clients: { type: 'string', default: '99' },
      rounds: { type: 'string', default: '5' },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) return console.log(help);
  const [clients, rounds] = [parseCount('--clients', values.clients), parseCount('--rounds', values.rounds)];
  const directory = await mkdtemp(join(tmpdir(), 'roster-bench-handshakes-'));
  const results = serverNames.map((): number[][] => []);
  try {
    const certificate = createCertificate(directory);
    for (let round = 1; round <= rounds; round++) {
      console.error(`round ${round} of ${rounds}`);
      for (const [index, name] of serverNames.entries())
        results[index]!.push(await measure(name, join(directory, `${name}-${round}`), certificate, clients));
    }
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
  const [etcd, roster] = results.map((all) => COLUMNS.map((_, at) => median(all.map((row) => row[at]!))));
  const rows = [
    [`etcd ${readEtcdVersion()}`, ...etcd!.map(formatNumber)],
    ['Roster', ...roster!.map(formatNumber)],
    ['ratio', ...roster!.map((value, at) => `${(value / etcd![at]!).toFixed(2)}x`)],
  ];
  console.log(formatTable(['median', ...COLUMNS], rows, [1, 2, 3, 4]));
}

function createCertificate(directory: string): Certificate {
  const [cert, key] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
  const request = 'req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=bench';
  const args = [...request.split(' '), '-addext', 'subjectAltName=IP:127.0.0.1', '-out', cert, '-keyout', key];
  execFileSync('openssl', args, { stdio: 'ignore' });
  return { cert, key };
}

/** Returns a value for each column. */
async function measure(name: ServerName, dataDir: string, tls: Certificate, clients: number): Promise<number[]> {
  const port = await steadyPort();
  const [secure, peer] = [`https://127.0.0.1:${await steadyPort()}`, `http://127.0.0.1:${await steadyPort()}`];
  const flags = Object.entries({
    'data-dir': dataDir,
    'listen-client-urls': `http://127.0.0.1:${port},${secure}`,
    'advertise-client-urls': secure,
    'listen-peer-urls': peer,
    'cert-file': tls.cert,
    'key-file': tls.key,
  }).map(([flag, value]) => `--${flag}=${value}`);
  const member = new MemberUnderTest(name, port, dataDir, flags);
  const stop = new AbortController();
  member.start();
  try {
    await member.waitUntilHealthy();
    await timePut(port);
    const cpuBeforeMs = await readPreciseCpuMs(member.pid);
    const startMs = performance.now();
    const burst = openWatches(secure, tls.cert, clients, stop.signal);
    const [answers, slowestPutMs] = await Promise.all([burst, timePutsDuring(burst, port)]);
    const cpuMs = (await readPreciseCpuMs(member.pid)) - cpuBeforeMs;
    return [median(answers) - startMs, Math.max(...answers) - startMs, cpuMs, slowestPutMs];
  } finally {
    stop.abort();
    await member.stop('SIGKILL');
  }
}

/** Resolves with the time of each watch's first message. A shell starts the processes, so that this one stays responsive. */
async function openWatches(url: string, ca: string, count: number, signal: AbortSignal): Promise<number[]> {
  // OpenSSL's default group. A host's configuration may prefer a slower one.
  const curl = `curl -sSN --curves X25519:P-256 --noproxy '*' -m ${CLIENT_TIMEOUT_SECONDS} --cacert "$1" -d "$2" "$3"`;
  const script = `for i in $(seq ${count}); do ${curl} & done; wait`;
  const args = ['-c', script, 'sh', ca, '{"create_request":{"key":"dw=="}}', `${url}${rpcs.watch.http[0]}`];
  const shell = spawn('sh', args, { stdio: ['ignore', 'pipe', 'inherit'], detached: true });
  const closed = once(shell, 'close');
  signal.addEventListener('abort', () => shell.exitCode === null && process.kill(-shell.pid!, 'SIGKILL'));
  const answers: number[] = [];
  return new Promise((resolve, reject) => {
    shell.stdout.setEncoding('utf8').on('data', (text: string) => {
      for (const _ of text.matchAll(/"created":true/g)) answers.push(performance.now());
      if (answers.length === count) resolve(answers);
    });
    closed.then(() => reject(new Error(`only ${answers.length} of ${count} watches were answered`)), reject);
  });
}

async function timePut(port: number): Promise<number> {
  const startMs = performance.now();
  const response = await fetch(`http://127.0.0.1:${port}${rpcs.put.http[0]}`, {
    method: 'POST',
    body: '{"key":"cA=="}',
  });
  const body = await response.text();
  if (!response.ok) throw new Error(`a put failed: ${body}`);
  return performance.now() - startMs;
}

/** Resolves with the longest time. */
async function timePutsDuring(work: Promise<unknown>, port: number): Promise<number> {
  const done = new AbortController();
  const finish = (): void => done.abort();
  work.then(finish, finish);
  let slowestMs = 0;
  for (; !done.signal.aborted; await sleep(WRITE_INTERVAL_MS)) slowestMs = Math.max(slowestMs, await timePut(port));
  return slowestMs;
}

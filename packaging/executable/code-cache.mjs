/** Runs common commands to warm V8's code cache. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

const RECORDER = fileURLToPath(new URL('recorder.cjs', import.meta.url));
/** Startup is slow under an emulator. */
const START_TIMEOUT_MS = 120_000;

/**
 * Writes code caches to `modules`, the directory that contains the binary's modules. `node` is the Node.js executable
 * to embed. `emulator` is the command prefix for running binaries of another architecture, and is empty for native
 * builds.
 */
export async function generateCodeCaches({ modules, node, nodeFlags, emulator }) {
  const directory = mkdtempSync(join(tmpdir(), 'roster-cache-'));
  try {
    writeExamples(directory);
    const start = (isRecorded, program, ...args) => {
      const nodeArgs = [...nodeFlags, RECORDER, ...args];
      // Do not inherit the host's environment, which could point to another cluster.
      const env = { PATH: process.env.PATH, ROSTER_MODULES: modules, ROSTER_RECORD: `${isRecorded}` };
      const options = { env, stdio: ['ignore', 'ignore', 'inherit'] };
      const [file, ...first] = emulator;
      if (file === undefined) return spawn(node, nodeArgs, { ...options, argv0: program });
      return spawn(file, [...first, '-0', program, node, ...nodeArgs], options);
    };
    // Each process overwrites any caches written since it started, so record the server and the clients in separate
    // passes.
    for (const recorded of ['store', 'clients']) await runWorkload(directory, recorded, start);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function writeExamples(directory) {
  for (const name of ['conf.d', 'templates']) mkdirSync(join(directory, name));
  const resource = `[template]\nsrc = "a.tmpl"\ndest = "${join(directory, 'a.txt')}"\nkeys = ["/services"]\n`;
  writeFileSync(join(directory, 'conf.d/a.toml'), resource);
  writeFileSync(join(directory, 'templates/a.tmpl'), '{{range gets "/services/*"}}{{.Value}}{{end}}');
}

async function runWorkload(directory, recorded, start) {
  const address = `127.0.0.1:${await findFreePort()}`;
  const run = async (...command) => {
    const [code] = await once(start(recorded === 'clients', ...command), 'exit');
    if (code !== 0) throw new Error(`${command.join(' ')} exited with code ${code}`);
  };
  const flags = {
    'data-dir': join(directory, recorded),
    'listen-client-urls': `http://${address}`,
    'advertise-client-urls': `http://${address}`,
    'listen-peer-urls': 'http://127.0.0.1:0',
    'log-level': 'error',
  };
  const serverArgs = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const store = start(recorded === 'store', 'roster', 'serve', ...serverArgs);
  const exited = once(store, 'exit');
  try {
    await waitUntilReady(`http://${address}/readyz`, exited);
    const ctl = (...args) => run('rosterctl', '--endpoints', address, ...args);
    await ctl('put', '/services/web', '10.0.0.1:80');
    await ctl('get', '--prefix', '/services');
    await ctl('endpoint', 'status');
    await run('roster', 'registrator', 'exec', '--endpoints', address, '--name', 'web', '--port', '80', '--', 'true');
    await run('roster', 'confd', '--onetime', '--node', address, '--confdir', directory);
    await run('roster', 'version');
    await run('rosterctl', 'version');
    for (const program of ['roster', 'rosterctl']) await run(program, 'help');
  } finally {
    store.kill('SIGTERM');
    await exited;
  }
}

async function findFreePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  server.close();
  return port;
}

async function waitUntilReady(url, exited) {
  const deadline = Date.now() + START_TIMEOUT_MS;
  const isReady = () =>
    fetch(url).then(
      (response) => response.ok,
      () => false,
    );
  while (!(await isReady())) {
    const hasExited = await Promise.race([exited.then(() => true), sleep(100, false)]);
    if (hasExited || Date.now() > deadline) throw new Error('the server did not start');
  }
}

// Usage: server.cjs LOG [MODE]. Appends "PID EVENT" lines to LOG, and shuts down after a short delay.
const { spawn } = require('node:child_process');
const { appendFileSync, readFileSync } = require('node:fs');

const [log, mode] = process.argv.slice(2);
const note = (event, pid = process.pid) => appendFileSync(log, `${pid} ${event}\n`);

function isRunning(pid) {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

appendFileSync(log, '');
const earlier = readFileSync(log, 'utf8').match(/^\d+/gm) ?? [];
if (earlier.some(isRunning)) note('overlap');

let isStopping = false;
for (const name of ['SIGHUP', 'SIGUSR2', 'SIGTSTP', 'SIGABRT']) process.on(name, () => note(name));
for (const name of ['SIGTERM', 'SIGINT']) {
  process.on(name, () => {
    note(name);
    if (mode === 'stubborn' || isStopping) return;
    isStopping = true;
    setTimeout(() => {
      note('exit');
      process.exit();
    }, 100);
  });
}

function fork(script) {
  const child = spawn('sh', ['-c', script], { stdio: ['ignore', 'pipe', 'ignore'] });
  note('fork', child.pid);
  child.once('exit', (_status, signal) => signal !== 'SIGTERM' && note(`child died of ${signal}`));
  return new Promise((resolve) => child.stdout.once('data', resolve));
}

const setups = {
  prefork: () => Promise.all([1, 2].map(() => fork('echo; exec sleep 600'))),
  leaky: () => fork("trap '' TERM; echo; exec sleep 600"),
  flood: () =>
    new Promise((resolve) =>
      spawn('head', ['-c', '50000000', '/dev/zero'], { stdio: 'inherit' }).once('exit', resolve),
    ),
};
void Promise.resolve(setups[mode]?.()).then(() => note('start'));
// Keep the process alive, but only for a limited time so that it exits after a failed test.
setTimeout(() => {}, 300_000);

// Usage: server.cjs LOG [MODE]. Appends "PID EVENT" lines to LOG, and shuts down after a short delay.
const { spawn } = require('node:child_process');
const { appendFileSync, readFileSync } = require('node:fs');

const [log, mode] = process.argv.slice(2);
const logEvent = (event, pid = process.pid) => appendFileSync(log, `${pid} ${event}\n`);

function isRunning(pid) {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

appendFileSync(log, '');
const previousPids = readFileSync(log, 'utf8').match(/^\d+/gm) ?? [];
if (previousPids.some(isRunning)) logEvent('overlap');

let isStopping = false;
for (const name of ['SIGHUP', 'SIGUSR2', 'SIGTSTP', 'SIGABRT']) process.on(name, () => logEvent(name));
for (const name of ['SIGTERM', 'SIGINT']) {
  process.on(name, () => {
    logEvent(name);
    if (mode === 'stubborn' || isStopping) return;
    isStopping = true;
    setTimeout(() => {
      logEvent('exit');
      process.exit();
    }, 100);
  });
}

function fork(script) {
  const child = spawn('sh', ['-c', script], { stdio: ['ignore', 'pipe', 'ignore'] });
  logEvent('fork', child.pid);
  child.once('exit', (_status, signal) => signal !== 'SIGTERM' && logEvent(`child died of ${signal}`));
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
void Promise.resolve(setups[mode]?.()).then(() => logEvent('start'));
// Keep the process alive, but only for a limited time so that it exits after a failed test.
setTimeout(() => {}, 300_000);

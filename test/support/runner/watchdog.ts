/**
 * Kills a test process whose event loop is blocked. Vitest's timeouts are timers, so they cannot fire in that state.
 */
import { Worker } from 'node:worker_threads';

const HEARTBEAT_MS = 1_000;

const WATCHDOG_SCRIPT = `
const { writeSync } = require('node:fs');
const { Session } = require('node:inspector');
const { parentPort } = require('node:worker_threads');

function expire({ name, limitMs }) {
  const end = (where) => {
    writeSync(2, name + ' has blocked its process for ' + limitMs / 1000 + ' s' + where + '\\n');
    process.kill(process.pid, 'SIGKILL');
  };
  const session = new Session();
  session.connectToMainThread();
  session.on('Debugger.paused', ({ params }) =>
    end(params.callFrames.slice(0, 8).map(({ functionName }) => '\\n  in ' + (functionName || '<anonymous>')).join('')));
  session.post('Debugger.enable', () => session.post('Debugger.pause'));
  setTimeout(end, 5000, ' in a synchronous call such as execFileSync');
}

let timer;
parentPort.on('message', (activity) => {
  clearTimeout(timer);
  timer = setTimeout(expire, activity.limitMs + ${2 * HEARTBEAT_MS}, activity);
});
`;

const thread = new Worker(WATCHDOG_SCRIPT, { eval: true, execArgv: [] });
thread.unref();

let activity: { name: string; limitMs: number } | undefined;
setInterval(() => activity && thread.postMessage(activity), HEARTBEAT_MS).unref();

/** Sets the name of the current activity and how long it may block. As in Vitest, 0 means no limit. */
export function setWatchdogActivity(name: string, limitMs: number): void {
  activity = { name, limitMs: limitMs || 2 ** 30 };
  thread.postMessage(activity);
}

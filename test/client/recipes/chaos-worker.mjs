// Worker process for chaos.test.ts, which pauses and kills it. Reports each action to the parent.
const [, , clientModule, endpoint, role, count] = process.argv;
const { acquireLock, connect, WorkQueue } = await import(clientModule);

const ttlSeconds = 2;
const client = connect({ endpoints: [endpoint], timeoutMs: 60_000, dialTimeoutMs: 30_000 });
const answers = new Map();
let questions = 0;
process.on('message', ({ question, ...answer }) => {
  answers.get(question)?.(answer);
  answers.delete(question);
});
process.on('disconnect', () => process.exit());

function ask(request) {
  const question = ++questions;
  return new Promise((resolve) => {
    answers.set(question, resolve);
    process.send({ question, ...request });
  });
}

/** Ignores the error that a call throws if this process was paused for longer than its lease TTL. */
function whenLost(error) {
  if (error.code !== 'LeaseNotFound') throw error;
}

/** Increments the register with a separate read and write, which is only safe under the lock. */
async function contend() {
  for (;;) {
    const lock = await acquireLock(client, 'chaos/lock', { ttlSeconds }).catch(whenLost);
    if (lock === undefined) continue;
    const token = lock.revision;
    const { value } = await ask({ read: true, token });
    if (value !== undefined) await ask({ write: value + 1, token });
    await lock.release();
  }
}

async function work() {
  const queue = new WorkQueue(client, 'chaos/queue', { ttlSeconds });
  for (;;) {
    const job = await queue.take();
    await ask({ took: job.value });
    const isDone = await job.done().then(() => true, whenLost);
    if (isDone) await ask({ done: job.value });
  }
}

await Promise.all(Array.from({ length: Number(count) }, role === 'lock' ? contend : work));

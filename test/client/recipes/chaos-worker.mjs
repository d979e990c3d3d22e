// Worker process for chaos.test.ts, which pauses and kills it. Reports each action to the parent.
const [, , clientModule, endpoint, role, count] = process.argv;
const { acquireLock, connect, WorkQueue } = await import(clientModule);

const ttlSeconds = 2;
const client = connect({ endpoints: [endpoint], timeoutMs: 60_000, dialTimeoutMs: 30_000 });
const pendingRequests = new Map();
let lastRequestId = 0;
process.on('message', ({ question, ...answer }) => {
  pendingRequests.get(question)?.(answer);
  pendingRequests.delete(question);
});
process.on('disconnect', () => process.exit());

function callParent(request) {
  const question = ++lastRequestId;
  return new Promise((resolve) => {
    pendingRequests.set(question, resolve);
    process.send({ question, ...request });
  });
}

/** Ignores the error that a call throws if this process was paused for longer than its lease TTL. */
function ignoreLeaseLoss(error) {
  if (error.code !== 'LeaseNotFound') throw error;
}

/** Increments the register with a separate read and write, which is only safe under the lock. */
async function contend() {
  for (;;) {
    const lock = await acquireLock(client, 'chaos/lock', { ttlSeconds }).catch(ignoreLeaseLoss);
    if (lock === undefined) continue;
    const token = lock.revision;
    const { value } = await callParent({ read: true, token });
    if (value !== undefined) await callParent({ write: value + 1, token });
    await lock.release();
  }
}

async function work() {
  const queue = new WorkQueue(client, 'chaos/queue', { ttlSeconds });
  for (;;) {
    const job = await queue.take();
    await callParent({ took: job.value });
    const isDone = await job.done().then(() => true, ignoreLeaseLoss);
    if (isDone) await callParent({ done: job.value });
  }
}

await Promise.all(Array.from({ length: Number(count) }, role === 'lock' ? contend : work));

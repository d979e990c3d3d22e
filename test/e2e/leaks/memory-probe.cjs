// Preloaded into a process under test. Responds on $ROSTER_PROBE_DIRECTORY/PID.sock with its memory use after a
// garbage collection.
const { createServer } = require('node:net');
const { setFlagsFromString } = require('node:v8');
const { runInNewContext } = require('node:vm');
const { isMainThread } = require('node:worker_threads');

if (isMainThread) {
  // The commands that this process runs are not under test.
  delete process.env.NODE_OPTIONS;
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc');
  createServer((socket) => {
    collectGarbage();
    socket.end(JSON.stringify(process.memoryUsage()));
  })
    .listen(`${process.env.ROSTER_PROBE_DIRECTORY}/${process.pid}.sock`)
    .unref();
}

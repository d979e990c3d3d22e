/**
 * Fails a test that signals PID 0, which is what `Number('')` makes of a PID that has not been written yet. The signal
 * would go to the test's own process group, and end the whole run without naming the test.
 */
const kill = process.kill.bind(process);

process.kill = (pid, signal) => {
  if (Number(pid) === 0) throw new RangeError('PID 0 would signal the whole test run');
  return kill(pid, signal);
};

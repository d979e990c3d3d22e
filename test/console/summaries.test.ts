import { expect, it } from 'vitest';

/** Browser modules are imported dynamically because their types are not available to the tests. */
const importModule = (name: string) => import(`../../console/fleet/${name}.ts`);
const { describeFileFailure } = await importModule('summaries');

it.each([
  ['reload', 'app.sh: exit status 1: Reloading app...\nport 80 is in use', 'Reload failed: port 80 is in use.'],
  ['reload', 'app.sh: exit status 1: Reloading...\ncannot bind\nDone', 'Reload failed: cannot bind.'],
  ['write', 'no space left on device', 'Writing the file failed: no space left on device.'],
])('summarizes a failed %s by its error: %j', (step, message, summary) => {
  expect(describeFileFailure({ refused: { step, message } })).toBe(summary);
});

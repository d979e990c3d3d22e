import { expect, it } from 'vitest';
import { readDefaultNodeName, saveDefaultNodeName } from '../../../client/enrollment/node-name.ts';
import { createTempDirFactory } from '../../ctl/temp-dirs.ts';

const createTempDir = createTempDirFactory();

/** Starts a program on each `HOSTNAME:MACHINE_ID` in turn, with one state directory, and returns its names. */
async function listNames(machines: string): Promise<string> {
  const owner = { stateDir: await createTempDir(), program: 'renderer' };
  const names: string[] = [];
  for (const [host = '', machineId] of machines.split(' ').map((text) => text.split(':'))) {
    names.push(readDefaultNodeName(owner, { host, machineId }));
    await saveDefaultNodeName(owner, names.at(-1)!, { host, machineId });
  }
  return names.join(' ');
}

it.for([
  ['keeps the name on a renamed host', 'a:1 b:1 c:1', 'a a a'],
  ['keeps the name in a recreated container', 'a b', 'a a'],
  ['keeps the name if only the machine ID changes', 'a:1 b:1 b:2', 'a a a'],
  ['takes the hostname of a clone', 'a:1 b:2 c:2', 'a b b'],
  ['takes the hostname of a clone that is renamed later', 'a:1 a:2 b:2', 'a a b'],
] as const)('%s', async ([, machines, names]) => {
  expect(await listNames(machines)).toBe(names);
});

it('does not save an explicit name', async () => {
  const owner = { stateDir: await createTempDir(), program: 'renderer' };
  const machine = { host: 'a', machineId: '1' };
  await saveDefaultNodeName(owner, 'trial', machine);
  expect(readDefaultNodeName(owner, machine)).toBe('a');
});

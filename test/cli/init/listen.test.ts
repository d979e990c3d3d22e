import dns from 'node:dns/promises';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { runInit } from '../../../cli/init/command.ts';
import { readServeFlags } from '../../../server/config/serve-flags.ts';
import { runJoin } from '../../../server/programs/join/command.ts';
import { createTempDirFactory } from '../../ctl/temp-dirs.ts';

const makeTempDir = createTempDirFactory();
/** Reserved for documentation, so no host has it. */
const FOREIGN = '203.0.113.7';

function mockLookup(address: string | undefined): void {
  const lookup = vi.spyOn(dns, 'lookup');
  if (address === undefined) lookup.mockRejectedValue(new Error('ENOTFOUND'));
  else lookup.mockResolvedValue({ address, family: 4 });
  syncBuiltinESMExports();
}

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

const COMMANDS: Record<string, (file: string, address: string, flags: string[]) => Promise<unknown>> = {
  'init member': (file, address, flags) => runInit(['member', '--output', file, '--address', address, ...flags]),
  init: (file, address, flags) => runInit(['--config', file, '--unit=', '--address', address, ...flags]),
  join: (file, address, flags) =>
    runJoin(['127.0.0.1:1', '--output', file, '--members', `a=${address}`, ...flags], {}, () => {}),
};

async function createFixture(command: string) {
  const directory = await makeTempDir();
  const file = join(directory, 'settings');
  const run = (address: string, ...flags: string[]) =>
    COMMANDS[command]!(file, address, ['--name', 'a', '--data-dir', join(directory, 'data'), ...flags]);
  const read = () => readServeFlags([command === 'init' ? '--config-file' : '--env-file', file], {});
  return { file, run, read };
}

describe.each(Object.keys(COMMANDS))('roster %s', (command) => {
  it.each([
    [FOREIGN, FOREIGN, 'this host does not have that address'],
    ['0.0.0.0', '0.0.0.0', 'other hosts cannot connect to a wildcard address'],
    ['db.test', FOREIGN, `this host does not have the address ${FOREIGN}`],
    ['db.test', '127.0.1.1', 'it resolves to 127.0.1.1, which other hosts cannot reach'],
    ['db.test', undefined, 'the name does not resolve'],
  ])('writes nothing for %s, which resolves to %s', async (address, resolved, reason) => {
    const { file, run } = await createFixture(command);
    mockLookup(resolved);
    await expect(run(address)).rejects.toThrow(`cannot listen on ${address}: ${reason}`);
    expect(existsSync(file)).toBe(false);
  });

  it.each([
    ['10.0.0.1', ['http://10.0.0.1:2379', 'http://127.0.0.1:2379']],
    ['0.0.0.0', ['http://0.0.0.0:2379']],
  ])('listens on --listen-address %s and advertises the other address', async (host, clientUrls) => {
    const { run, read } = await createFixture(command);
    await run(FOREIGN, '--listen-address', host);
    expect(read()).toMatchObject({
      'listen-client-urls': clientUrls,
      'listen-peer-urls': [`http://${host}:2380`],
      'advertise-client-urls': [`http://${FOREIGN}:2379`],
    });
  });
});

it('keeps the settings of a host behind NAT that listens on every interface', async () => {
  const { file, run } = await createFixture('init member');
  writeFileSync(file, 'ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379\nETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380\n');
  await run(FOREIGN, '--listen-address', '0.0.0.0');
  const before = readFileSync(file, 'utf8');
  await expect(run(FOREIGN)).rejects.toThrow('ETCD_LISTEN_CLIENT_URLS');
  await expect(run(FOREIGN, '--force')).rejects.toThrow('--listen-address');
  expect(readFileSync(file, 'utf8')).toBe(before);
});
